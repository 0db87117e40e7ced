# Rookery's configuration, /etc/rookery/config.yaml. Every key is also a flag of
# `rookery up` (--data-dir) and an environment variable (ROOKERY_DATA_DIR): a
# flag wins over the environment, that over this file. What is commented out
# shows the default. A key that does not exist is refused. Durations may have days
# (1d). `rookery check` judges this file.
#
# Settings that are the same on every peer are better stored in the cluster, with
# `rookery settings set KEY=VALUE`. A value in this file wins over that.

# This peer's name, unique in the cluster: lower case letters, digits and dashes.
# Default: the hostname at the first start. The peer keeps that name when the hostname changes.
#name: kitchen

# Where this peer keeps its state: keys, the replicated state, pods' volumes.
#data-dir: /var/lib/rookery

# The keys that Secrets are encrypted with. On another device, whoever gets hold of the disk with the state cannot read
# them. Default: secrets-keys.yaml in data-dir.
#secrets-keys-file: /media/key/secrets-keys.yaml

# Whether these keys are sealed, so that only this machine's TPM opens them. auto: on a new peer whose TPM works; a peer that
# has them in clear text keeps that file. always and never change it at the next start. `rookery backup keys` prints them.
#secrets-keys-seal: auto
#tpm: /dev/tpmrm0

# Where the containers of pods print to, as NAMESPACE_POD_UID/CONTAINER/N.log: Promtail, Fluent Bit, Vector and
# their like look here, and for the links in /var/log/containers. A file has 10 MiB at most. Put it elsewhere
# where /var/log is kept in memory.
#pod-logs-dir: /var/log/pods

# The address at which the other peers reach this one. Default: that of the
# interface with the default route, or the machine's only one.
#advertise-address: 192.168.1.10

# The API, Raft and peer traffic (TCP); gossip (TCP and UDP); pod traffic (UDP).
#port: 6443
#gossip-port: 7946
# 0 is the port that the cluster was made with: 7820, or 51820 if an earlier version made it.
#wireguard-port: 0

# Where monitoring finds this peer's pods (TCP), as on a kubelet: Prometheus, metrics-server, agents of Datadog or
# OpenTelemetry. 0 is none. A program that needs the port itself, such as a pod with hostNetwork, can have it then.
#kubelet-port: 10250

# Needed once, on a machine that joins. `rookery token create` prints both. `join` can be a list. If it stays here, its
# hosts are asked where the others are whenever one is not met at its last address.
#join: 192.168.1.10
#token: rk1.…

# Only vote, on a machine that joins: for a router or a NAS beside two machines, so that either of them can go on
# without the other. It runs no pods and needs no Podman. Of the other settings it uses the name, the data
# directory, the address, the ports, join, token and log-level.
#witness: false

# Fixed when the first peer makes the cluster; a peer that joins is told them. Networks of pods
# and of Services: IPv4, IPv6 (pod-cidr: fd42::/56, service-cidr: fd43::/112), or both, as
# in [10.42.0.0/16, fd42::/56]; the first family is preferred. Each peer gets a /24 of the IPv4
# network, a /64 of the IPv6 one. Default of cluster-dns: the tenth address of each service-cidr.
#pod-cidr: 10.42.0.0/16
#service-cidr: 10.43.0.0/16
#cluster-dns: 10.43.0.10
#cluster-domain: cluster.local
#network: wireguard        # or vxlan: faster where the kernel has no WireGuard, not encrypted; or direct: all peers on one segment

# Ports of NodePort Services; the same on every peer.
#node-ports: 30000-32767

# A free address of the LAN, outside what DHCP gives out, at which the site answers whichever peers are up: published
# ports, Ingresses, LAN DNS, the console and the API. IPv4, IPv6, or one of each. Default: none.
#site-address: 192.168.1.5

# Free addresses of the LAN for Services of type LoadBalancer: ranges, networks or single
# addresses, outside what DHCP gives out; the same on every peer. One peer answers for each
# (ARP), another takes over when it dies. Default: none, such Services get no address.
#load-balancer-addresses: [192.168.1.240-192.168.1.250]

# Where Podman's API listens.
#podman-socket: /run/podman/podman.sock

# DNS servers for names outside the cluster. Default: those of /etc/resolv.conf.
#upstream-dns: [192.168.1.1]
# Domains that other DNS servers answer, and those below them.
#dns-forward: {corp.example: [10.0.0.53, 10.0.0.54], 168.192.in-addr.arpa: 192.168.1.1}

# Names for the LAN. Nothing is answered to machines outside the cluster unless one of these is set.
# With lan-zone every peer answers, at lan-dns, SERVICE.NAMESPACE.home.arpa for Services with a
# load balancer's address or node ports, and the hosts of Ingresses below home.arpa: make the peers
# the LAN's DNS servers (DHCP), or have its own one forward the zone to them.
#lan-zone: home.arpa
#lan-dns: 192.168.1.10        # default: advertise-address, port 53
#lan-clients: [192.168.1.0/24]    # who may ask. Default: private and link-local addresses
#lan-forward: true            # resolve all other names for the LAN too. Default: false
#lan-cluster-names: true      # answer cluster.local to the LAN too. Default: false
#lan-rate: 100                # answers by UDP a second to each /24 (IPv6: /56); 0 is no bound

# Ingresses: ports that are opened when there is one, 0 for none. They take no other program's port.
#ingress-http: 80
#ingress-https: 443
#ingress-timeout: 1m          # until a pod's response begins; Ingresses may say otherwise
#ingress-max-body: 0          # such as 100Mi; 0 is no bound
#ingress-trusted-proxies: [192.168.1.2/32]    # proxies before the peers. Default: none
#ingress-acme: https://acme-v02.api.letsencrypt.org/directory   # who issues certificates for Ingresses that ask for it; the
                              # same on every peer. Needs port 80, or ingress-acme-dns. Default: none
#ingress-acme-email: you@example.com
#ingress-acme-ca-file: /etc/rookery/issuer-ca.crt   # of an issuer of your own. Default: the CAs that the machine trusts
#ingress-acme-dns: cloudflare # or rfc2136, or hook: proves hosts by TXT records, wildcards too. Default: none
#ingress-acme-dns-secret-file: /etc/rookery/dns-secret   # Cloudflare's API token, the TSIG key, or what the hook reads
#ingress-acme-dns-server: ns1.example.com      # rfc2136: the primary name server
#ingress-acme-dns-hook: /etc/rookery/dns-hook  # hook: is run with present or cleanup, the name and the value
#ingress-acme-dns-domains: [example.com]       # hosts outside them are proved on port 80. Default: all
#ingress-acme-dns-resolvers: [192.168.1.1]     # that see the DNS as the issuer does. Default: referrals are followed
#ingress-access-log: /var/log/rookery-ingress.log   # Default: none

# Encrypted backups of the whole site, made by the leader; the same on every peer. A directory that every
# peer has, such as an NFS mount, or a bucket: s3://BUCKET/PREFIX?endpoint=https://HOST:PORT, with the keys in
# AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of the daemon's environment. Default: none.
#backup-to: /mnt/nas/rookery
#backup-every: 24h
#backup-keep: 7
# A passphrase, or the public key of age-keygen. Default: a passphrase that `rookery backup schedule --show-key` prints.
#backup-key-file: /etc/rookery/backup.key
#backup-secrets-keys: auto    # has no effect: every backup has the keys of Secrets
#backup-volumes: true         # false leaves out the files of volumes
# Or send only what changed in them, to a restic repository: a directory that every peer has, s3:https://HOST/BUCKET,
# sftp:USER@HOST:/PATH or rest:https://HOST/PATH. Every peer needs restic. Default: none.
#backup-restic: /mnt/nas/restic
#backup-restic-password-file: /etc/rookery/restic.password
#backup-restic-append-only: true    # never forget or prune there. Default: false

# Labels of this peer's Node, for nodeSelector and affinity.
#labels: {disk: ssd}

# Kernel settings that pods on this peer may have beside the safe ones (kubelet's
# --allowed-unsafe-sysctls). They must be namespaced; a name may end in *.
#unsafe-sysctls: [net.core.somaxconn, "kernel.msg*"]

# How long pods stay on a peer that is gone before they are replaced, unless
# their tolerationSeconds say otherwise.
#evict-after: 5s

# Add no accept rules for pods to other firewalls' forward chains. `rookery status` then says what to allow.
#manual-firewall: false

# The bind mounts of Compose projects that are first brought up here: live, as in Docker, or copy.
#compose-folders: live

# A hardware watchdog that resets this machine if its fenced pods cannot be stopped in time. Default: none.
#watchdog: /dev/watchdog0

# How long a peer that returns, joins or is uncordoned has to be steady before pods
# move to it, or off. The leader's value counts: write the same on every peer.
#rebalance-after: 5m

# MB a second that this peer sends at most to copy its replicated volumes. Without a limit, a large copy
# leaves half of the line to others. A volume that a pod waits for has no limit. 0 is none.
#volume-copy-limit: 0

# What of this machine is for pods. The names are those of kubelet's flags; see
# docs/guides/resources.md. eviction-hard is laid over these defaults, 0% turns one off.
# The defaults for disks are capped at 2 GiB, and evict only below 1% or 256 MiB. What you set has no cap.
#max-pods: 110
#container-pids-limit: 0                         # processes and threads; 0: no limit
#system-reserved: {cpu: 100m, memory: 100Mi}     # also ephemeral-storage
#eviction-hard: {memory.available: 100Mi, nodefs.available: 10%, nodefs.inodesFree: 5%, imagefs.available: 15%, imagefs.inodesFree: 5%}
#eviction-soft: {memory.available: 300Mi}        # default: none
#eviction-soft-grace-period: {memory.available: 90s}
#eviction-minimum-reclaim: {nodefs.available: 500Mi}   # default: none
#eviction-pressure-transition-period: 15s
#eviction-max-pod-grace-period: 0s

# Devices that containers may ask for by resources.limits, each for one container at a
# time; a directory goes as a whole. Only what is there is advertised. Default: none.
#devices: {example.com/serial: [/dev/ttyUSB0, /dev/ttyUSB1], example.com/gpu: [/dev/dri]}

# Other things that containers may ask for, which are only counted. Default: none.
#extended-resources: {example.com/licence: 3}

#log-level: info           # debug, info, warn, error

# Who is told when a problem begins and ends (docs/guides/alerts.md), the same on every peer.
# The ConfigMap kube-system/rookery-alerts wins over it. Default: only that ConfigMap.
#alerts-file: /etc/rookery/alerts.yaml

# Write down who changed what through this peer's API, one JSON object a line. The
# default policy has changes and access to Secrets, pods and volumes, without contents; another
# is a Policy of audit.k8s.io/v1. Default: no audit log.
#audit-log: /var/log/rookery-audit.log
#audit-policy: /etc/rookery/audit-policy.yaml
#audit-max-size: 10        # MB before it is rotated and compressed
#audit-max-files: 5        # rotated files that are kept

# Users of an OpenID Connect issuer, the same on every peer. The names are those of
# kube-apiserver's flags. Needs the first two; what the issuer's users may do is said
# by RBAC. Default: no issuer.
#oidc-issuer-url: https://id.example.com
#oidc-client-id: rookery
#oidc-username-claim: sub
#oidc-username-prefix: ""       # default: the issuer and #, nothing for the claim email; "-" is nothing
#oidc-allow-unverified-email: false   # take the claim email although email_verified is false
#oidc-groups-claim: groups      # default: no groups
#oidc-groups-prefix: "oidc:"    # default: none
#oidc-required-claim: {hd: example.com}
#oidc-ca-file: /etc/rookery/issuer-ca.crt   # default: the CAs that the machine trusts
#oidc-signing-algs: [RS256]
# For the console's button. The file has the secret that the issuer has given this client.
#oidc-client-secret-file: /etc/rookery/issuer-secret   # default: none, a public client
#oidc-scopes: [email, profile, groups]   # default: these, groups only where the issuer lists it

# Images. So many are pulled at the same time; 1 is one after the other.
#max-parallel-pulls: 3
# When the disk with Podman's storage is fuller than the first, images that no container and no
# pod of this peer uses are removed until it is less full than the second, the least recently
# used first. Only what was pulled for pods: never what was loaded or named by hand,
# or is named here as in a pod, with * for any characters.
#image-gc-high: 85         # percent; 100 turns it off. Default: 85, but not while 4 GiB are free
#image-gc-low: 80
#image-min-age: 2m         # it stays at least so long after it was pulled or used
#image-max-age: 720h       # it goes after so long without use, however empty the disk. Default: never
#pinned-images: [registry.example.com/base:1, "quay.io/team/*"]
# The images of pods that run elsewhere and could come to this peer are copied to it ahead, one at
# a time, while the disk has room. They are not removed as unused.
#copy-images: true
#image-copy-rate: 5Mi      # bytes a second
# The leader asks registries whether the tags of running images have moved, and reports it. 0: never.
#image-check-interval: 24h

# OCI runtimes for RuntimeClasses: its handler, and the socket of a Podman service that was
# started with that runtime on the same storage. Default: none beside Podman's own.
#runtime-handlers: {crun: /run/podman/crun.sock}
