#!/bin/bash
# Runs the tool of this file's name. It is a script, not a link, so that `sh kafka-topics.sh` works too.
name=${0##*/}
name=${name%.sh}
if [[ $name == kafka-run-class ]]; then
    case $1 in
        kafka.Kafka) name=kafka-server-start ;;
        *.GetOffsetShell) name=kafka-get-offsets ;;
        *.StorageTool) name=kafka-storage ;;
        kafka.docker.KafkaDockerWrapper) shift; exec /usr/share/ottla/apache/wrapper "$@" ;;
        *) echo "kafka-run-class: $1 is not supported: this image has no JVM" >&2; exit 1 ;;
    esac
    shift
fi
exec -a "${name/kafka-server-start/kafka.Kafka}" /ottla "$@"
