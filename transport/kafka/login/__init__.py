"""Decides who a Kafka client is: by its certificate, or by a login with SASL. Open listeners import none of this."""
