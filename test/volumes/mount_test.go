package volumes

import (
	"fmt"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const mountedClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: often, accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}
`

const mountedSnapshot = `
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: before}
spec: {source: {persistentVolumeClaimName: data}}
`

// A machine that is no peer mounts a volume without pods, which goes through peers with and without btrfs.
func TestMountFollowsItsVolume(t *testing.T) {
	labtest.Soak(t)
	s := newSite(t, "mount", mixed, false)
	defer func() { s.finish(t.Failed()) }()
	bash := func(script string) []string {
		return []string{"bash", "-exc", "cd " + s.HostDir("client") + "\n" + script}
	}
	run := func(script string) { t.Helper(); s.Must(t, "client", bash(script)...) }
	until := func(script string) {
		t.Helper()
		took := labtest.Eventually(t, labtest.Patience, func() error {
			_, err := s.Run(t.Context(), "client", bash(script)...)
			return err
		})
		t.Logf("after %s: %s", took, script)
	}
	s.Apply(t, "h1", mountedClaim)
	run(`mkdir m old; rookery volumes mount data m; echo first >m/word; test ! -x m/word`)
	s.Apply(t, "h1", mountedSnapshot)
	until(`rookery volumes mount --snapshot before old`)
	run(`echo second >m/word; grep first old/word; touch old/new 2>&1 | grep Read-only; umount old`)

	// One open file gets each record once, through two moves and a drain.
	run(`(set +x; i=0; until [ -e stop ]; do echo $((++i)); sleep 0.01; done; seq $i >want) >>m/log &
trap 'touch stop' EXIT
rookery volumes move data h2; sleep 1; rookery volumes move data h3; sleep 1
rookery cordon h2; rookery drain h3; rookery uncordon h2 h3; sleep 1
touch stop; wait $!; cmp want m/log`)

	run(`rookery volumes restore data --from snapshot/before --yes`)
	until(`grep first m/word`)
	run(`rookery volumes move data h1 || rookery volumes | grep ' h1  '`)

	// The primary is also the peer that the kubeconfig names.
	run(`exec 3>>m/word; echo third >&3
(until [ -e go ]; do sleep 0.2; done; echo late >&3) >late 2>&1 &`)
	written := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		all, err := s.Volumes(t.Context(), "h2", "default")
		if err != nil || len(all) != 1 {
			return fmt.Errorf("the volumes are %v: %w", all, err)
		}
		return all[0].Copied(written)
	})
	if err := s.Crash(t.Context(), "h1"); err != nil {
		t.Fatal(err)
	}
	until(`grep third m/word`)
	until(`touch go; grep 'Stale file handle' late`)

	s.Sh(t, "h2", "rookery delete pvc data")
	until(`ls m 2>&1 | grep 'Host is down'`)
	run(`umount m`)
}
