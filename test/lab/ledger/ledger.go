// Package ledger is the workload of the tests of volumes, and the audit of what it has written. One pod appends
// numbered records with fsync to two claims, twice a second and once more on SIGTERM. It notes each acknowledgement
// in a journal on the lab's machine, where no fault of a host reaches it. The package leaves it to its callers,
// test/volumes and test/release, to say which losses a fault excuses.
package ledger

import (
	_ "embed"
	"fmt"
	"strconv"
)

//go:embed writer.sh
var writer string

//go:embed server.sh
var server string

const (
	// Address is that of the Service "ledger", so one ledger of a lab serves at a time.
	Address = "10.77.0.200"
	// Ballast is a file of the claim "data" that never changes, and that each request reads.
	Ballast = "ballast"
)

// Ledger is a StatefulSet "ledger" of one pod in a namespace of its own.
type Ledger struct {
	Namespace string
	Class     string // of both claims
	Dir       string // has the journal; it must exist
	// Serves has the pod also answer HTTP at [Address], with "written" after a write with fsync.
	Serves bool
}

// Claims are the names of a ledger's claims. Each has one file, of the same name.
func Claims() []string { return []string{"log", "data"} }

// Size is what each claim asks for at first, in bytes.
const Size = 20 << 20

// Manifest has the namespace, the claims and the StatefulSet.
func (l Ledger) Manifest() string {
	text := fmt.Sprintf("apiVersion: v1\nkind: Namespace\nmetadata: {name: %s}\n", l.Namespace)
	for _, name := range Claims() {
		text += fmt.Sprintf(claim, name, l.Namespace, l.Class, Size)
	}
	if l.Serves {
		text += fmt.Sprintf(service, l.Namespace, Address)
	}
	return text + l.Workload()
}

// Workload is the manifest of the StatefulSet alone.
func (l Ledger) Workload() string {
	script := writer
	if l.Serves {
		script = server + writer
	}
	return fmt.Sprintf(statefulSet, l.Namespace, strconv.Quote(script), l.Dir)
}

const claim = `---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s, namespace: %s}
spec: {storageClassName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: %d}}}
`

const service = `---
apiVersion: v1
kind: Service
metadata: {name: ledger, namespace: %s}
spec: {type: LoadBalancer, loadBalancerIP: %s, selector: {app: ledger}, ports: [{port: 80, targetPort: 8080}]}
`

const statefulSet = `---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger, namespace: %s}
spec:
  serviceName: ledger
  replicas: 1
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      terminationGracePeriodSeconds: 10
      automountServiceAccountToken: false
      containers:
      - name: ledger
        image: localhost/busybox:1
        imagePullPolicy: Never
        command: [sh, -c, %s]
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        volumeMounts:
        - {name: log, mountPath: /log}
        - {name: data, mountPath: /data}
        - {name: journal, mountPath: /journal}
      volumes:
      - {name: log, persistentVolumeClaim: {claimName: log}}
      - {name: data, persistentVolumeClaim: {claimName: data}}
      - {name: journal, hostPath: {path: %s}}
`
