package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// testbedEntrypoint notes each start of a container in a file of the machine, whatever the engine reports.
const testbedEntrypoint = `echo $0 >>/starts
[ $0 = db ] || SHARED_DIR=/tmp exec /hello serve
export PGDATA=/data/db
[ -d $PGDATA ] || { initdb --no-locale --no-sync; echo 'host all all all trust' >>$PGDATA/pg_hba.conf; }
rm -f $PGDATA/postmaster.pid
exec postgres -h '*' -c max_wal_size=64MB`

const testbedManifest = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {
  selector: {matchLabels: {app: db}},
  volumeClaimTemplates: [{metadata: {name: data},
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 500M}}}}],
  template: {metadata: {labels: {app: db}}, spec: {
    volumes: [{name: starts, hostPath: {path: STARTS}}],
    containers: [{name: db, image: "localhost/testbed:1", args: [db],
      livenessProbe: {exec: {command: [pg_isready]}, initialDelaySeconds: 30, timeoutSeconds: 5},
      volumeMounts: [{name: data, mountPath: /data}, {name: starts, mountPath: /starts}]}]}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {
  selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {
    affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
      {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}]}},
    volumes: [{name: starts, hostPath: {path: STARTS}}],
    containers: [{name: web, image: "localhost/testbed:1", args: [web],
      volumeMounts: [{name: starts, mountPath: /starts}]}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: db},
  spec: {type: NodePort, selector: {app: db}, ports: [{port: 5432, nodePort: 30432}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web},
  spec: {defaultBackend: {service: {name: web, port: {number: 8080}}}}}`

// testbedUnderDocker has live-restore, without which Docker would restart its containers with its daemon.
const testbedUnderDocker = `mkdir -p /etc/docker
echo "{\"data-root\": \"$0/h1/rookery\", \"live-restore\": true}" >/etc/docker/daemon.json
systemctl start docker; docker load -i $0/testbed.tar
docker run -d --restart always -v $0/starts:/starts -v data:/data -p 30432:5432 localhost/testbed:1 db
docker run -d --restart always -v $0/starts:/starts -p 80:8080 localhost/testbed:1 web`

const installUnit = `ln -s "$0" /usr/local/bin/rookery; printf %s "$1" >/etc/systemd/system/rookery.service
systemctl daemon-reload; systemctl start rookery`

// patience is how long a client waits for an answer, and a testbed for its recovery. After a minute without a network,
// TCP may take most of another one to try again.
const patience = 2 * time.Minute

// testbed is a Postgres and a web server on one host, in a lab of their own whose daemons are units of systemd.
type testbed struct {
	*labtest.Cluster
	bench  *bench
	unit   string // docker or rookery
	host   string // of both containers
	leader string // empty under Docker
}

func (t *testbed) clustered() bool { return t.unit == "rookery" }

// others are the peers without the containers.
func (t *testbed) others() (names []string) {
	for _, h := range t.Peers() {
		names = append(names, h.Name)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == t.host })
}

func (t *testbed) sh(ctx context.Context, host, script string, args ...string) error {
	_, err := t.Run(ctx, host, append([]string{"sh", "-ec", script}, args...)...)
	return err
}

func (t *testbed) apply(ctx context.Context, manifest string) error {
	return t.sh(ctx, t.host, `printf '%s\n' --- "$0" | rookery apply -f -`, manifest)
}

func (b *bench) underDocker(ctx context.Context, use func(*testbed) error) error {
	options := lab.Options{Dir: "docker", Peers: 1, System: "docker", Blank: true, Fragile: true, Tied: true}
	return b.inLab(ctx, options, func(l *lab.Lab) error {
		t := &testbed{Cluster: &labtest.Cluster{Lab: l}, bench: b, unit: "docker", host: "h1"}
		if err := t.writeFiles(); err != nil {
			return err
		}
		if err := t.sh(ctx, t.host, testbedUnderDocker, l.Dir); err != nil {
			return err
		}
		return use(t)
	})
}

func (b *bench) underRookery(ctx context.Context, use func(*testbed) error) error {
	unit, err := os.ReadFile("configs/rookery.service")
	if err != nil {
		return err
	}
	options := lab.Options{Peers: 3, System: "debian13", Blank: true, Fragile: true, Tied: true}
	return b.inLab(ctx, options, func(l *lab.Lab) error {
		t := &testbed{Cluster: &labtest.Cluster{Lab: l}, bench: b, unit: "rookery", host: "h1"}
		if err := errors.Join(t.writeFiles(), l.Form(ctx, nil, b.say, false)); err != nil {
			return err
		}
		if err := t.sh(ctx, t.host, "rookery image load $0/testbed.tar", l.Dir); err != nil {
			return err
		}
		for _, h := range l.Peers() {
			err := errors.Join(l.Terminate(ctx, h.Name), t.sh(ctx, h.Name, installUnit, l.Bin+"/rookery", string(unit)))
			if err != nil {
				return err
			}
		}
		manifest := strings.ReplaceAll(testbedManifest, "STARTS", l.Dir+"/starts")
		if err := b.until(ctx, patience, func() error { return t.apply(ctx, manifest) }); err != nil {
			return err
		}
		return use(t)
	})
}

// writeFiles puts the image and the empty list of starts into the lab's directory.
func (t *testbed) writeFiles() error {
	spec, err := image.Postgres("localhost/testbed:1")
	hello, unread := os.ReadFile(filepath.Join(t.Bin, "hello"))
	if err := errors.Join(err, unread); err != nil {
		return err
	}
	spec.User, spec.Entrypoint = "999", []string{"sh", "-ec", testbedEntrypoint}
	spec.Files = append(spec.Files,
		image.File{Path: "/hello", Mode: 0o755, Data: hello}, image.File{Path: "/data", Dir: true, Owner: 999})
	return errors.Join(image.WriteFile(t.Dir+"/testbed.tar", spec),
		os.WriteFile(t.Dir+"/starts", nil, 0o644), os.Chown(t.Dir+"/starts", 999, 999))
}

// starts counts the starts of containers so far.
func (t *testbed) starts() (int, error) {
	list, err := os.ReadFile(t.Dir + "/starts")
	return strings.Count(string(list), "\n"), err
}

// role is that of the peer with the containers.
type role string

const (
	asFollower role = "follower"
	asLeader   role = "leader"
)

const gatherPods = `rookery wait --for=condition=Ready nodes --all
rookery delete pods -l app=web --field-selector spec.nodeName!=$0
rookery wait --for=condition=Ready pods --all`

// place waits until both containers answer on a peer of that role, and their volume has a copy in sync.
func (t *testbed) place(ctx context.Context, as role) error {
	return poll.Retry(ctx, 2*patience, time.Second, func() error {
		if t.clustered() {
			if err := t.gather(ctx, as); err != nil {
				return err
			}
		}
		return t.answers(ctx)
	})
}

func (t *testbed) gather(ctx context.Context, as role) error {
	status, err := t.Status(ctx, t.host)
	volumes, unlisted := t.Volumes(ctx, t.host, "default")
	if err := errors.Join(err, unlisted); err != nil || status.Leader == "" || len(volumes) != 1 {
		return cmp.Or(err, fmt.Errorf("the leader is %q, and the volumes are %+v", status.Leader, volumes))
	}
	v := volumes[0]
	if err := v.Copied(time.Time{}); err != nil {
		return err
	}
	t.host, t.leader = v.Peer, status.Leader
	if (as == asLeader) == (t.host == t.leader) {
		return t.sh(ctx, t.host, gatherPods, t.host)
	}
	if err := t.query(ctx, t.host, "select 1", new(int)); err != nil { // a move must not interrupt initdb
		return err
	}
	to := t.leader
	if as == asFollower {
		to = v.Copies[0].Peer
	}
	return cmp.Or(t.sh(ctx, to, "rookery volumes move $0 $1", v.Claim, to), errors.New("the volume has just moved"))
}
