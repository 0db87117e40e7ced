package operators

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// postgresCluster takes the image. The class is local, since Postgres replicates by itself.
// A commit waits for the standby while there is one, so a failover may lose nothing.
const postgresCluster = `apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: db}
spec:
  imageName: %s
  instances: 2
  postgresUID: 999
  postgresGID: 999
  storage: {size: 1Gi, storageClass: local}
  affinity: {podAntiAffinityType: required, topologyKey: kubernetes.io/hostname}
  postgresql:
    synchronous: {method: any, number: 1, dataDurability: preferred}
    parameters: {shared_buffers: 16MB}
`

const (
	db      = "clusters.postgresql.cnpg.io/db"
	primary = ".status.currentPrimary"
)

func TestCloudNativePG(t *testing.T) {
	installCloudNativePG(t)
	n := in(t, "database")
	n.must("create", "namespace", n.name)

	t.Log("two instances start, and the standby has what was written")
	n.apply(fmt.Sprintf(postgresCluster, loadPostgres(t)))
	n.denied(fmt.Sprintf(postgresCluster, "localhost/postgres:latest"), "as image tag")
	awaitPrimary(n, "db-1")
	n.must(psql(n, "db-2", "db-rw", "create table notes (id serial, note text)")...)
	write(n, "db-2", "first")
	n.prints("first", psql(n, "db-1", "db-ro", notes)...)

	t.Log("a switchover, asked for as `kubectl cnpg promote` does")
	n.must("patch", db, "--subresource", "status", "--type", "merge", "-p", fmt.Sprintf(
		`{"status": {"targetPrimary": "db-2", "targetPrimaryTimestamp": %q, "phase": "Switchover in progress"}}`,
		time.Now().UTC().Format("2006-01-02T15:04:05.000000Z07:00")))
	awaitPrimary(n, "db-2")
	write(n, "db-1", "second")

	t.Log("the primary's machine loses power")
	lost := n.field("pod/db-2", ".spec.nodeName")
	n.peer = n.field("pod/db-1", ".spec.nodeName")
	check(t, cluster.Crash(t.Context(), lost))
	began := time.Now()
	n.await(db, primary, "db-1")
	defer labtest.NoRetry(t)
	n.prints("first,second", psql(n, "db-1", "db-rw", notes)...)
	t.Logf("the Service answers again after %s", time.Since(began).Round(time.Second))
	write(n, "db-1", "third")

	t.Log("it returns, and follows the new primary")
	check(t, cluster.Start(t.Context(), lost))
	awaitPrimary(n, "db-1")
	n.prints("first,second,third", psql(n, "db-1", "db-ro", notes)...)

	n.must("delete", db)
	n.prints("", "get", "pods,pvc", "-o", "name")
}

const notes = "select string_agg(note, ',' order by id) from notes"

// psql is the command that sends a statement from an instance's pod to a Service, with the application's login.
func psql(n *namespace, pod, service, statement string) []string {
	n.t.Helper()
	password := n.must("get", "secret/db-app", "-o", "go-template={{.data.password | base64decode}}")
	return []string{"exec", pod, "-c", "postgres", "--", "psql", "-qAt", "-c", statement,
		"host=" + service + " user=app sslmode=require connect_timeout=5 password=" + password}
}

// write adds a note as soon as the Service leads to a primary.
func write(n *namespace, from, note string) {
	n.t.Helper()
	n.prints("f", psql(n, from, "db-rw", "select pg_is_in_recovery()")...)
	n.must(psql(n, from, "db-rw", "insert into notes (note) values ('"+note+"')")...)
}

// awaitPrimary waits until that instance is the primary, and the other its synchronous standby.
func awaitPrimary(n *namespace, pod string) {
	n.t.Helper()
	n.await(db, primary, pod)
	n.prints("quorum", "exec", pod, "-c", "postgres", "--", "psql", "-Atc", "select sync_state from pg_stat_replication")
	n.await(db, ".status.readyInstances", "2")
	n.ready(db)
}

// installCloudNativePG applies the release's manifest, in which only the image has another name.
func installCloudNativePG(t *testing.T) {
	load(t, "cnpg")
	module := moduleDir(t, "cnpg", "github.com/cloudnative-pg/cloudnative-pg")
	_, version, _ := strings.Cut(filepath.Base(module), "@v")
	release, err := os.ReadFile(module + "/releases/cnpg-" + version + ".yaml")
	check(t, err)
	manifest := strings.ReplaceAll(string(release),
		"ghcr.io/cloudnative-pg/cloudnative-pg:"+version, "localhost/cloudnative-pg:1")
	operator := in(t, "cnpg-system")
	operator.must("apply", "--server-side", "-f", operator.file(manifest))
	operator.await("deployment/cnpg-controller-manager", ".status.readyReplicas", "1")
}

// loadPostgres puts this machine's Postgres on all peers, and returns its name. The operator reads the major version
// from the tag.
func loadPostgres(t *testing.T) string {
	spec, err := image.Postgres("", "bin/pg_ctl", "bin/pg_controldata", "bin/pg_basebackup", "bin/pg_rewind",
		"lib/libpqwalreceiver.so")
	check(t, err)
	major := regexp.MustCompile(`/postgresql/(\d+)/`).FindStringSubmatch(spec.Env[0])[1]
	spec.Names = []string{"localhost/postgres:" + major}
	file := filepath.Join(t.TempDir(), "postgres.tar")
	check(t, image.WriteFile(file, spec))
	cluster.Must(t, "h1", "rookery", "image", "load", file)
	return spec.Names[0]
}
