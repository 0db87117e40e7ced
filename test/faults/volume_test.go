package faults

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ledger is a StatefulSet of one pod that writes lines "NUMBER SECONDS" to a replicated volume, and each
// that is on the disk to a directory that all machines have: what it has acknowledged.
const ledger = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger, namespace: hello}
spec:
  serviceName: ledger
  replicas: 1
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: ledger
        image: localhost/busybox:1
        imagePullPolicy: Never
        command:
        - sh
        - -c
        - |
          n=$(tail -n 1 /data/lines 2>/dev/null | cut -d' ' -f1)
          while :; do
            n=$((${n:-0} + 1)); line="$n $(date +%%s)"
            echo "$line" >>/data/lines && sync /data/lines && echo "$line" >>/acknowledged/$(UID)
            sleep 0.05
          done
        env: [{name: UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
        volumeMounts: [{name: data, mountPath: /data}, {name: acknowledged, mountPath: /acknowledged}]
      volumes: [{name: acknowledged, hostPath: {path: %s}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}
`

// copied waits until the only volume has a copy that is as new as that.
func copied(t *testing.T, host string, since time.Time) {
	t.Helper()
	eventually(t, time.Minute, func() error {
		out, err := shared.Run(t.Context(), host, "rookery", "volumes", "--json")
		if err != nil {
			return err
		}
		var all []struct{ Copies []struct{ At time.Time } }
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return err
		}
		if len(all) != 1 || len(all[0].Copies) != 1 || all[0].Copies[0].At.Before(since) {
			return fmt.Errorf("there is no such copy: %s", out)
		}
		return nil
	})
}

// noVolumes deletes all claims, and waits until their volumes are gone.
func noVolumes(t *testing.T, host string) {
	t.Helper()
	shared.Sh(t, host, "rookery -n hello delete pvc --all")
	eventually(t, patience, func() error {
		list, err := shared.On(t, host).CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
		if err == nil && len(list.Items) > 0 {
			err = fmt.Errorf("%s is left: %v", list.Items[0].Name, list.Items[0].Finalizers)
		}
		return err
	})
}
