#!/usr/bin/env bash
# What emulate.sh has its machine do: install the package, run the sample, update and remove the package.
set -euxo pipefail
export HOME=/root
trap 'set +e; rookery status; rookery get events -A; journalctl --no-pager -o cat -n 60 -u rookery' ERR
ip link add lan type dummy
ip address add 10.78.0.1/24 dev lan
ip link set lan up
ip route add default via 10.78.0.254
answers() { rookery -n hello exec deployment/hello -c hello -- /hello get http://hello.hello.svc.cluster.local | grep '^Hello from pod'; }
eventually() { for _ in {1..20}; do "$@" && return; sleep 5; done; false; }

dpkg --force-depends -i /root/rookery.deb # what it needs is unpacked, without dpkg
systemctl enable --now rookery
rookery image load /usr/share/doc/rookery/hello.tar.gz
sed 's/replicas: 3/replicas: 1/' /usr/share/doc/rookery/hello.yaml | rookery apply -f -
rookery -n hello rollout status deployment/hello --timeout=10m
eventually answers
rookery get nodes -o wide

before=$(podman ps --quiet | sort)
dpkg --force-depends -i /root/rookery.deb
eventually answers
[ "$(podman ps --quiet | sort)" = "$before" ]
journalctl --no-pager -o cat -u rookery

dpkg --purge rookery
[ -z "$(podman ps --all --quiet; nft list tables; pgrep -a rookery)" ]
echo 'board: passed'
