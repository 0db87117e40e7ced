package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
	"github.com/rundigitalplatform/rookery/volume"
)

// The images that every machine has.
const (
	// WebImage has no data, and runs until it is stopped.
	WebImage = "localhost/web:1"
	// SingleImage has no data, and fails the run if a pod of the same name runs on another machine.
	SingleImage = "localhost/single:1"
	// WriterImage acknowledges one write a second. Its variable CLAIMS names its claims, each of which is mounted at
	// /NAME and gets each write.
	WriterImage = "localhost/writer:1"
)

// serviceLog is the file to which a pod writes.
const serviceLog = "service.log"

// writeEvery is the time between two writes of a program.
const writeEvery = time.Second

func (r *records) programs() map[string]machine.Program {
	return map[string]machine.Program{WebImage: r.web, SingleImage: r.single, WriterImage: r.writer}
}

func (r *records) web(c *machine.Container) int {
	for c.Sleep(time.Hour) {
	}
	return 0
}

func (r *records) single(c *machine.Container) int {
	defer r.release(c)
	for ok := true; ok; ok = c.Sleep(writeEvery) {
		r.hold(c, "pod "+c.Pod)
	}
	return 0
}

func (r *records) writer(c *machine.Container) int {
	claims := strings.Fields(c.Env["CLAIMS"])
	dirs := make([]*machine.Directory, len(claims))
	for i, claim := range claims {
		var err error
		if dirs[i], err = c.Mount("/" + claim); errors.Is(err, machine.ErrNoJournal) {
			return 1 // Podman would not have started it
		}
		r.site.Must(err)
	}
	defer r.release(c)
	for ok := true; ok; ok = c.Sleep(writeEvery) {
		r.hold(c, claims[0])
		err := r.write(writer{c.Machine, "pod " + c.Pod}, serviceLog, claims, dirs, c.Sleep)
		if err != nil && !errors.Is(err, machine.ErrNoJournal) && !c.Ended() { // the peer has to restart it, then
			r.site.Fatalf("pod %s on %s: %v", c.Pod, c.Machine, err)
		}
	}
	return 0
}

// Web is the manifest of a Deployment without data, and of its Service. Another version makes an update.
func Web(name string, replicas, version int) string {
	return fmt.Sprintf(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: %[2]d
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, version: "%[3]d"}}
    spec:
      containers: [{name: web, image: %[4]q}]
---
apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec:
  selector: {app: %[1]s}
  ports: [{port: 80}]`, name, replicas, version, WebImage)
}

// Service is the manifest of a Deployment that writes to a claim of its own name, as a Compose service does.
func Service(name string, version int) string {
	return fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %[1]s}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, version: "%[2]d"}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: %[1]s}}]
      containers:
      - name: service
        image: %[3]q
        env: [{name: CLAIMS, value: %[1]s}]
        volumeMounts: [{name: data, mountPath: /%[1]s}]`, name, version, WriterImage)
}

// Database is the manifest of a StatefulSet whose one pod writes to the claims data-NAME-0 and wal-NAME-0.
func Database(name string, version int) string {
	return fmt.Sprintf(`
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, version: "%[2]d"}}
    spec:
      containers:
      - name: database
        image: %[3]q
        env: [{name: CLAIMS, value: data-%[1]s-0 wal-%[1]s-0}]
        volumeMounts: [{name: data, mountPath: /data-%[1]s-0}, {name: wal, mountPath: /wal-%[1]s-0}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  - metadata: {name: wal}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`, name, version, WriterImage)
}

// OfSynchronousClass gives the claims of such a manifest that StorageClass.
func OfSynchronousClass(manifest string) string { return ofClass(volume.SynchronousClass, manifest) }

// Asynchronous gives the claims of such a manifest a class with `synchronous: false`. See also [Site.Expect].
func Asynchronous(manifest string) string {
	return fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: asynchronous}, provisioner: %s,
  volumeBindingMode: WaitForFirstConsumer, parameters: {synchronous: "false"}}
---
`, volume.Driver) + ofClass("asynchronous", manifest)
}

func ofClass(class, manifest string) string {
	return strings.ReplaceAll(manifest, "{accessModes:", "{storageClassName: "+class+", accessModes:")
}

// AddFolder makes a claim a live folder of the machine, and starts a program there that writes to it once a second.
func (p *Peer) AddFolder(claim string) {
	s, path := p.site, "/srv/"+claim
	s.Tell("%s: a program writes to the live folder of %s", p.Name, claim)
	p.machine.AddFolder(folder.Entry{Namespace: namespace, Claim: claim, Path: path})
	go func() {
		for range time.Tick(writeEvery) {
			if p.folderLeft.Load() {
				return
			} else if dir, err := p.machine.Folder(path); !errors.Is(err, machine.ErrWaits) {
				s.Must(err)
				err := s.records.write(writer{p.Name, "the program in " + path}, "host.log", []string{claim}, []*machine.Directory{dir}, nil)
				if !dir.Journaled() { // else the mount may end while a sync waits
					s.Must(err)
				}
			}
		}
	}()
}
