# A pod with three databases on two claims. Its tellers note each commit in a directory of the lab's machine. No fault
# reaches that, so a commit counts even if its peer is cut off.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop, namespace: shop}
spec:
  selector: {matchLabels: {app: shop}}
  volumeClaimTemplates:
  - metadata: {name: postgres}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 400Mi}}}
  - metadata: {name: sqlite}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 600Mi}}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999}
      volumes: [{name: receipts, hostPath: {path: RECEIPTS}}, {name: root, hostPath: {path: ROOT}}]
      containers:
      - name: postgres
        image: localhost/shop:1
        imagePullPolicy: Never
        volumeMounts: [{name: postgres, mountPath: /data}]
        command:
        - sh
        - -ec
        - |
          if [ ! -e /data/db ]; then
            rm -rf /data/new
            initdb --data-checksums --auth=trust --no-locale --no-sync --wal-segsize=1 -D /data/new
            echo 'CREATE EXTENSION amcheck; CREATE TABLE sales (id text PRIMARY KEY, note text)' |
              postgres --single -D /data/new postgres
            mv /data/new /data/db
          fi
          exec postgres -D /data/db -c checkpoint_timeout=30 -c min_wal_size=4 -c max_wal_size=16 # faults meet checkpoints
      - name: tellers
        image: localhost/shop:1
        imagePullPolicy: Never
        env:
        - {name: PEER, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: PGHOST, value: 127.0.0.1}
        volumeMounts: [{name: sqlite, mountPath: /data}, {name: receipts, mountPath: /receipts}]
        command:
        - sh
        - -c
        - |
          # A client ends at its first error, so it prints an ID, PEER/SESSION/NUMBER, only after the commit.
          sales() {
            echo "$1"
            session=$PEER/$(cut -c1-8 /proc/sys/kernel/random/uuid) n=0
            while n=$((n + 1)); usleep 40000; do
              printf "INSERT INTO sales VALUES ('%s', '%$((n * 37 % 500))s');\nSELECT '%s';\n" $session/$n . $session/$n || return
            done
          }
          teller() {
            name=$1 setup=$2; shift 2
            while sales "$setup" | "$@" >>/receipts/$name; sleep 0.2; do :; done
          }
          sqlite() {
            teller $1 ".timeout 60000
          .output /dev/null
          PRAGMA journal_mode=$1; PRAGMA synchronous=$2; CREATE TABLE IF NOT EXISTS sales (id text PRIMARY KEY, note text);
          .output" /usr/bin/sqlite3 -bail /data/$1
          }
          teller postgres '' psql -XqtA --set=ON_ERROR_STOP=1 &
          sqlite wal FULL &
          sqlite delete EXTRA & # FULL would not sync the removal of the rollback journal
          trap exit INT
          wait
