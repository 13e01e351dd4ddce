#!/bin/bash
# Lays out the image: install.sh [DEBIAN_PACKAGE…]
set -euo pipefail
cd /usr/share/ottla
chmod -R a+rX .

mapfile -t packages < packages.txt
if ! dpkg --status "${packages[@]}" "$@" &> /dev/null; then
    mkdir -p /usr/share/man/man1
    apt-get update
    apt-get install --yes --no-install-recommends "${packages[@]}" "$@"
    rm -rf /var/lib/apt/lists/*
fi
# Scripts for Confluent's image use Bash's syntax under this name. Dash also drops variables with a hyphen in their name.
ln -sf bash /bin/sh

mkdir -p /opt/kafka/{bin,config/kraft,logs} /opt/bitnami/{kafka/{bin,config/certs},scripts} /etc/kafka/{kraft,secrets} \
    /etc/confluent /mnt/shared/config /bitnami/kafka/{config,data} /docker-entrypoint-initdb.d \
    /data /var/{lib/kafka/data,log/kafka} /tmp/{kafka,kraft-combined}-logs
cp -r apache /etc/kafka/docker
# A container without any settings reads this copy, and gets the default of log.dirs.
sed -i /^log.dirs=/d /etc/kafka/docker/server.properties
cp -r confluent /etc/confluent/docker
cp -r bitnami /opt/bitnami/scripts/kafka
for directory in /opt/kafka/config{,/kraft} /etc/kafka{,/kraft} /opt/bitnami/kafka/config; do
    cp apache/server.properties "$directory"
    touch "$directory"/{producer,consumer}.properties
done
sed 's|^log.dirs=.*|log.dirs=/bitnami/kafka/data|' apache/server.properties | tee /opt/bitnami/kafka/config/server.properties{,.original}
# Kafka 4's example has a dynamic quorum, and Kafka 3's, in kraft/, a static one.
sed -i 's/quorum.voters=1@/quorum.bootstrap.servers=/' {/opt/kafka/config,/etc/kafka}/server.properties

ln -s /ottla /usr/bin/ottla
# These are copies, because a file that is mounted on a link would replace the link's target.
cp bitnami/run.sh /run.sh
for path in /{,__cacert_,opt/bitnami/scripts/kafka/}entrypoint.sh; do
    cp entrypoint.sh "$path"
done
for path in /usr/bin/{cub,ub,ottla-configure}; do
    cp tool.sh "$path"
done
for tool in acls broker-api-versions cluster configs console-consumer console-producer consumer-groups get-offsets \
    metadata-quorum run-class server-start storage topics; do
    for path in {/usr,/opt/kafka,/opt/bitnami/kafka}/bin/kafka-"$tool"{,.sh}; do
        cp tool.sh "$path"
    done
done

# Apache's and Confluent's user is 1000. Bitnami's is 1001, in the group root.
useradd --uid 1000 --user-group --groups root --create-home --shell /bin/bash appuser
shared=(/opt/kafka /etc/{kafka,confluent} /mnt/shared /data /var/{lib,log}/kafka /tmp/*-logs /home/appuser)
chown -R 1000:0 "${shared[@]}"
chown -R 1001:0 /opt/bitnami /bitnami
chmod -R g=u "${shared[@]}" /opt/bitnami /bitnami
