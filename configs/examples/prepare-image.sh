#!/bin/sh
# Adds to an image with Barnabas what services expect of Kafka's images: scripts, and directories for volumes. The
# Containerfile runs it as `prepare-image.sh /`.
set -eu
root=${1:?the root of the image}
python=$(command -v python)

script() { # PATH LINES
    mkdir -p "$(dirname "$root/$1")"
    printf '#!/bin/sh\n%s\n' "$2" >"$root/$1"
    chmod 755 "$root/$1"
}

for folder in usr/bin opt/kafka/bin opt/bitnami/kafka/bin; do
    for name in kafka-topics kafka-broker-api-versions; do
        for suffix in '' .sh; do
            script "$folder/$name$suffix" "exec '$python' -P -m barnabas.cli.kafka_scripts $name \"\$@\""
        done
    done
done

# Services with a command of their own start the broker with one of these.
for path in etc/kafka/docker/run etc/confluent/docker/run opt/bitnami/scripts/kafka/run.sh usr/bin/start-kafka.sh; do
    script "$path" "exec '$python' -P -m barnabas container --data '${root%/}/var/lib/barnabas'"
done

# The entry point runs a program, or else a command of Barnabas.
script usr/bin/barnabas-entry "case \${1:-} in
*/* | *.sh | kafka-* | sh | bash | sleep | tail | env | barnabas) exec \"\$@\" ;;
redpanda | rpk) echo \"barnabas: \$1 is a command of Redpanda: remove the command, and set KAFKA_ variables instead.\" >&2
    exit 2 ;;
*) exec '$python' -P -m barnabas \"\$@\" ;;
esac"

# A new volume gets the permissions of its directory. Any user may write, since services choose their own with `user:`.
for path in var/lib/barnabas var/lib/kafka var/lib/kafka/data tmp/kraft-combined-logs tmp/kafka-logs kafka \
    bitnami bitnami/kafka bitnami/kafka/data; do
    mkdir -p "$root/$path"
    chmod 777 "$root/$path"
done
