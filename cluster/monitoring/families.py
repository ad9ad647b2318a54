"""All metrics. The tables of docs/reference/metrics.md are made from them: `python tools/reference.py`.

Names with `kafka_` are those that Strimzi's rules give to Kafka's metrics, and for the cluster those of kafka_exporter.
The docstring of a class is the title of its table.
"""

from .text import Family


class OfNode:
    """`/metrics` of every node"""

    READY = Family("barnabas_ready", "gauge", "", "1 if /health/ready answers with 200.")
    INFO = Family("barnabas_node_info", "gauge", "node,cluster_id,version", "Always 1.")
    EVENTS = Family("barnabas_events_total", "counter", "event", "Events that the node has written.")
    SLOW_INPUTS = Family(
        "barnabas_slow_inputs_total", "counter", "", "Inputs that kept the node busy for more than 20 ms."
    )
    TIMEOUT_SLACK = Family(
        "barnabas_timeout_slack_seconds",
        "gauge",
        "",
        "How much longer the node waits for silent peers, because its own timers are late.",
    )
    TROUBLE = Family(
        "barnabas_node_trouble_seconds",
        "gauge",
        "node,kind",
        "For how long a node has been unable to work, because of its disk, its loop or the network. Only the active "
        "controller has it.",
    )
    MESSAGES = Family("barnabas_messages_total", "counter", "direction", "Messages over ZeroMQ.")
    DROPPED = Family(
        "barnabas_dropped_messages_total",
        "counter",
        "reason",
        "Such messages that were dropped. Their senders repeat them.",
    )
    REFUSALS = Family("barnabas_access_refusals_total", "counter", "kind", "Refused handshakes, logins and operations.")
    CERTIFICATE_END = Family(
        "barnabas_certificate_end_seconds", "gauge", "port", "When the certificate in use ends, in seconds since 1970."
    )
    FLUSH = Family("barnabas_flush_seconds", "histogram", "", "Flushes of the disk.")
    DISK_FREE = Family(
        "barnabas_disk_free_bytes", "gauge", "", "Free space on the disk of the data directory; 0 also without inodes."
    )
    DISK_SIZE = Family("barnabas_disk_size_bytes", "gauge", "", "The size of this disk.")
    CPU = Family("process_cpu_seconds_total", "counter", "", "Processor time of the process.")
    MEMORY = Family("process_resident_memory_bytes", "gauge", "", "Physical memory of the process.")
    OPEN_FDS = Family("process_open_fds", "gauge", "", "Open files and sockets.")
    FDS_ALLOWED = Family("process_max_fds", "gauge", "", "Their limit.")
    STARTED = Family("process_start_time_seconds", "gauge", "", "The start of the process, in seconds since 1970.")


class OfBroker:
    """`/metrics` of a broker"""

    LEADERS = Family("kafka_server_replicamanager_leadercount", "gauge", "", "Partitions that this broker leads.")
    REPLICAS = Family("kafka_server_replicamanager_partitioncount", "gauge", "", "Replicas at this broker.")
    UNDER_REPLICATED = Family(
        "kafka_server_replicamanager_underreplicatedpartitions",
        "gauge",
        "",
        "Led partitions with a replica that is not in sync.",
    )
    UNDER_MIN_ISR = Family(
        "kafka_server_replicamanager_underminisrpartitioncount",
        "gauge",
        "",
        "Led partitions that refuse writes with acks=all.",
    )
    OFFLINE_REPLICAS = Family(
        "kafka_server_replicamanager_offlinereplicacount",
        "gauge",
        "",
        "Replicas whose files are damaged or cannot be used.",
    )
    BYTES_IN = Family(
        "kafka_server_brokertopicmetrics_bytesin_total",
        "counter",
        "topic",
        "Bytes of the batches that producers have appended.",
    )
    RECORDS_IN = Family(
        "kafka_server_brokertopicmetrics_messagesin_total", "counter", "topic", "Records in these batches."
    )
    BYTES_OUT = Family(
        "kafka_server_brokertopicmetrics_bytesout_total",
        "counter",
        "topic",
        "Bytes of the batches that consumers have got.",
    )
    PRODUCES = Family(
        "kafka_server_brokertopicmetrics_totalproducerequests_total",
        "counter",
        "topic",
        "Produce requests, once for each partition.",
    )
    FAILED_PRODUCES = Family(
        "kafka_server_brokertopicmetrics_failedproducerequests_total",
        "counter",
        "topic",
        "Those whose batch the broker has refused.",
    )
    FETCHES = Family(
        "kafka_server_brokertopicmetrics_totalfetchrequests_total",
        "counter",
        "topic",
        "Answered fetches of consumers, once for each partition.",
    )
    FAILED_FETCHES = Family(
        "kafka_server_brokertopicmetrics_failedfetchrequests_total", "counter", "topic", "Those with an error."
    )
    LOG_SIZE = Family("kafka_log_log_size", "gauge", "topic,partition", "Bytes of the replica on disk.")
    REPLICA_COUNT = Family(
        "kafka_cluster_partition_replicascount", "gauge", "topic,partition", "Replicas of a led partition."
    )
    AT_MIN = Family(
        "kafka_cluster_partition_atminisr",
        "gauge",
        "topic,partition",
        "1 if exactly min.insync.replicas of them are in sync.",
    )
    UNDER_MIN = Family("kafka_cluster_partition_underminisr", "gauge", "topic,partition", "1 if fewer are.")
    UNSTABLE = Family(
        "kafka_cluster_partition_laststableoffsetlag",
        "gauge",
        "topic,partition",
        "Offsets that open transactions hold back; only for partitions with transactions.",
    )
    REQUESTS = Family(
        "barnabas_request_seconds",
        "histogram",
        "api",
        "Requests of Kafka clients. A Fetch includes its wait for records.",
    )
    ERRORS = Family(
        "kafka_network_requestmetrics_errors_total", "counter", "request,error", "Error codes in the responses to them."
    )
    CONNECTIONS = Family(
        "kafka_server_socket_server_metrics_connection_count", "gauge", "listener", "Connections of Kafka clients."
    )
    CLOSED = Family(
        "barnabas_closed_connections_total",
        "counter",
        "listener,reason",
        "Such connections that the broker has closed.",
    )
    QUEUED_BYTES = Family(
        "barnabas_queued_bytes",
        "gauge",
        "queue",
        "Their requests that have not begun, and their responses that are not read.",
    )
    WAITING = Family(
        "barnabas_waiting_requests",
        "gauge",
        "queue",
        "Batches without an acknowledgement, fetches without records, and changes at a controller.",
    )
    THROTTLED = Family(
        "barnabas_throttled_requests_total", "counter", "quota", "Requests after which their client was over a quota."
    )
    GROUPS = Family("barnabas_groups", "gauge", "", "Groups that this broker coordinates.")
    TRANSACTIONS = Family("barnabas_open_transactions", "gauge", "", "Open transactions that it coordinates.")
    TRANSACTION_AGE = Family("barnabas_oldest_transaction_seconds", "gauge", "", "The age of the oldest of them.")


class OfController:
    """`/metrics` of a controller"""

    ACTIVE = Family(
        "kafka_controller_kafkacontroller_activecontrollercount", "gauge", "", "1 at the active controller."
    )
    OFFLINE = Family(
        "kafka_controller_kafkacontroller_offlinepartitionscount",
        "gauge",
        "",
        "Partitions without a leader; 0 at the other controllers.",
    )
    FENCED = Family(
        "kafka_controller_kafkacontroller_fencedbrokercount",
        "gauge",
        "",
        "Registered brokers that do not serve; 0 at the other controllers.",
    )
    ELECTIONS = Family(
        "barnabas_partition_elections_total",
        "counter",
        "",
        "New leaders of partitions that this controller has elected.",
    )
    UNCLEAN = Family(
        "kafka_controller_controllerstats_uncleanleaderelections_total",
        "counter",
        "",
        "Those that may lack committed records.",
    )
    SHRINKS = Family(
        "kafka_server_replicamanager_isrshrinks_total",
        "counter",
        "",
        "Changes by this controller in which a replica left the in-sync replicas.",
    )
    EXPANDS = Family(
        "kafka_server_replicamanager_isrexpands_total", "counter", "", "Those in which a replica joined them."
    )
    RAFT_LEADER = Family(
        "kafka_server_raftmetrics_current_leader", "gauge", "", "The leader of the controllers; -1: not known."
    )
    RAFT_EPOCH = Family(
        "kafka_server_raftmetrics_current_epoch", "gauge", "", "Its epoch, which rises with each election."
    )
    RAFT_VOTE = Family(
        "kafka_server_raftmetrics_current_vote", "gauge", "", "The vote of this controller in the epoch; -1: none."
    )
    RAFT_STATE = Family("kafka_server_raftmetrics_current_state", "gauge", "current_state", "Always 1.")
    RAFT_HW = Family("kafka_server_raftmetrics_high_watermark", "gauge", "", "The committed end of the metadata log.")
    RAFT_END = Family(
        "kafka_server_raftmetrics_log_end_offset", "gauge", "", "The end of this controller's copy of it."
    )


class OfCluster:
    """`/metrics/cluster`"""

    COMPLETE = Family(
        "barnabas_cluster_metrics_complete",
        "gauge",
        "",
        "0 if some offsets or groups are missing, because their brokers did not answer.",
    )
    BROKERS = Family("kafka_brokers", "gauge", "", "Brokers that serve.")
    BROKER_INFO = Family("kafka_broker_info", "gauge", "id,address", "Always 1.")
    PARTITIONS = Family("kafka_topic_partitions", "gauge", "topic", "Partitions of the topic.")
    END = Family("kafka_topic_partition_current_offset", "gauge", "topic,partition", "The high watermark.")
    START = Family("kafka_topic_partition_oldest_offset", "gauge", "topic,partition", "The first offset.")
    LEADER = Family("kafka_topic_partition_leader", "gauge", "topic,partition", "The id of the leader; -1: none.")
    PREFERRED = Family(
        "kafka_topic_partition_leader_is_preferred", "gauge", "topic,partition", "1 if the first replica leads."
    )
    COPIES = Family("kafka_topic_partition_replicas", "gauge", "topic,partition", "Replicas.")
    IN_SYNC = Family("kafka_topic_partition_in_sync_replica", "gauge", "topic,partition", "In-sync replicas.")
    BEHIND = Family(
        "kafka_topic_partition_under_replicated_partition", "gauge", "topic,partition", "1 if a replica is not in sync."
    )
    COMMITTED = Family(
        "kafka_consumergroup_current_offset",
        "gauge",
        "consumergroup,topic,partition",
        "The committed offset of the group.",
    )
    LAG = Family(
        "kafka_consumergroup_lag",
        "gauge",
        "consumergroup,topic,partition",
        "The offsets from there to the high watermark.",
    )
    MEMBERS = Family("kafka_consumergroup_members", "gauge", "consumergroup", "Members of the group.")


SECTIONS = (OfNode, OfBroker, OfController, OfCluster)
