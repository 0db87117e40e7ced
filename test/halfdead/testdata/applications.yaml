      # This continues shop.yaml. The container takes its programs from Debian's files in ROOT, which are too large for the
      # peers' disks.
      - name: applications
        image: localhost/shop:1
        imagePullPolicy: Never
        securityContext: {runAsUser: 1000, runAsGroup: 1000}
        env:
        - {name: PEER, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: PATH, value: "/usr/sbin:/usr/bin"}
        command: [bash, /receipts/applications.sh, run]
        volumeMounts:
        - {name: sqlite, mountPath: /data}
        - {name: receipts, mountPath: /receipts}
        - {name: root, readOnly: true, subPath: usr, mountPath: /usr}
        - {name: root, readOnly: true, subPath: usr/bin, mountPath: /bin}
        - {name: root, readOnly: true, subPath: usr/lib, mountPath: /lib}
        - {name: root, readOnly: true, subPath: usr/lib64, mountPath: /lib64}
        - {name: root, readOnly: true, subPath: etc/alternatives, mountPath: /etc/alternatives}
        - {name: root, readOnly: true, subPath: etc/php, mountPath: /etc/php}
        - {name: root, readOnly: true, subPath: etc/passwd, mountPath: /etc/passwd}
