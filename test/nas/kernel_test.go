// Package nas tests volumes on NFS and SMB shares. The tests named Kernel mount Debian's servers with the kernel's
// clients, in the User-mode Linux of boot.sh; TestPeers has real peers, with FUSE in place of those. Only `make soak`
// runs them.
package nas

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// machine is a leader and a node in one. Its claims are named as their volumes.
type machine struct {
	spec.Sources
	t        *testing.T
	leader   *nas.Mounter
	node     *mounts.Manager
	dir      string
	volumes  map[string]*v1.PersistentVolume
	password string
}

func newMachine(t *testing.T) *machine {
	if os.Getenv("ROOKERY_NAS_RUN") == "" {
		t.Skip("it needs the servers of boot.sh: run `make nas-test`")
	}
	m := &machine{t: t, dir: t.TempDir(), volumes: map[string]*v1.PersistentVolume{}}
	m.leader = &nas.Mounter{Secrets: m.secret}
	m.restart()
	m.setPassword("sesame")
	t.Cleanup(func() {
		pods, err := m.node.Pods()
		m.check(err)
		for _, uid := range pods {
			m.check(m.node.Cleanup(uid))
		}
	})
	return m
}

func (m *machine) restart() {
	m.node = mounts.New(m.dir, nil, nil)
	m.node.UseSecrets(m.secret)
}

func (m *machine) secret(context.Context, string, string) (*v1.Secret, error) {
	return &v1.Secret{Data: map[string][]byte{"username": []byte("root"), "password": []byte(m.password)}}, nil
}

func (m *machine) setPassword(password string) {
	cmd := exec.Command("smbpasswd", "-c", "/run/smb.conf", "-s", "-a", "root")
	cmd.Stdin, cmd.Env = strings.NewReader(password+"\n"+password+"\n"), []string{"LC_ALL=C.UTF-8"}
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("smbpasswd: %v: %s", err, out)
	}
	m.password = password
}

func (m *machine) PersistentVolume(_, claim string) (*v1.PersistentVolumeClaim, *v1.PersistentVolume, error) {
	return &v1.PersistentVolumeClaim{}, m.volumes[claim], nil
}

func (m *machine) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) fails(err error, want string) {
	m.t.Helper()
	if m.t.Log(err); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), m.password) {
		m.t.Errorf("the error is %v, want %q and no password", err, want)
	}
}

// server has a class for a share, and the directory that it serves.
type server struct {
	class *storagev1.StorageClass
	dir   string
	port  int
}

func nfs(share string, options ...string) server {
	return server{&storagev1.StorageClass{Provisioner: nas.NFS, MountOptions: options,
		Parameters: map[string]string{"server": "127.0.0.1", "share": share}}, "/mnt/nfs/data", 2049}
}

func smb(share string, options ...string) server {
	const secret = "csi.storage.k8s.io/node-stage-secret"
	return server{&storagev1.StorageClass{Provisioner: nas.SMB, MountOptions: options, Parameters: map[string]string{
		"source": "//127.0.0.1/" + share, secret + "-name": "login", secret + "-namespace": "nas"}}, "/mnt/smb", 445}
}

func (m *machine) provision(s server, name string) (onServer string, err error) {
	order, err := nas.Provision(&v1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: uuid.NewUUID()}}, s.class)
	m.check(err)
	if err := m.leader.Make(m.t.Context(), order, m.all()); err != nil {
		return "", err
	}
	order.Volume.Status.Phase, m.volumes[name] = v1.VolumeBound, order.Volume
	return filepath.Join(s.dir, order.Share().Dir), nil
}

func (m *machine) all() (all []*v1.PersistentVolume) {
	for _, pv := range m.volumes {
		all = append(all, pv)
	}
	return all
}

func podWith(name string, source v1.VolumeSource) *v1.Pod {
	return &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name)}, Spec: v1.PodSpec{
		Volumes: []v1.Volume{{Name: "data", VolumeSource: source}},
		Containers: []v1.Container{{Name: "main", VolumeMounts: []v1.VolumeMount{
			{Name: "data", MountPath: "/data"}, {Name: "data", MountPath: "/part", SubPath: "part"}}}},
	}}
}

func podOf(name, claim string) *v1.Pod {
	return podWith(name, v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: claim}})
}

// start returns what the pod's container would have at /data.
func (m *machine) start(pod *v1.Pod) (string, error) {
	if _, err := m.node.Setup(m.t.Context(), pod, spec.PodInfo{}, m); err != nil {
		return "", err
	}
	all, err := m.node.Mounts(pod, &pod.Spec.Containers[0], mounts.For{})
	if err != nil {
		return "", err
	}
	return all[0].Source, nil
}

func (m *machine) faults() (all string) {
	m.node.ShareFaults(func(_, what, _ string) { all += what + "\n" })
	return all
}

func (m *machine) wantRow(dir string) {
	m.t.Helper()
	if row, err := os.ReadFile(filepath.Join(dir, "row")); string(row) != "1" {
		m.t.Errorf("%s has the row %q: %v", dir, row, err)
	}
}

func TestKernelLifeOfAClaim(t *testing.T) {
	for name, s := range map[string]server{"nfs4": nfs("/data"), "nfs3": nfs("/mnt/nfs/data", "vers=3", "nolock"),
		"smb": smb("data", "vers=3.0", "uid=1000", "defaults")} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			dir, err := m.provision(s, "db")
			m.check(err)
			first, err := m.start(podOf("first", "db"))
			m.check(err)
			second, err := m.start(podOf("second", "db"))
			m.check(err)
			m.check(os.WriteFile(filepath.Join(first, "row"), []byte("1"), 0o644))
			m.wantRow(second)
			m.check(m.node.Cleanup("first"))
			m.wantRow(dir)

			// The NAS comes up without its disk: a pod's mount goes stale, and nothing empty takes its place.
			m.check(exec.Command("cp", "-a", dir, dir+".away").Run())
			m.check(os.RemoveAll(dir))
			poll.Until(t, time.Minute, "the status names it", func() bool { return strings.Contains(m.faults(), "has vanished") })
			m.check(m.node.Cleanup("second"))
			_, err = m.start(podOf("third", "db"))
			m.fails(err, "never replaced by an empty one")
			_, err = m.provision(s, "other")
			m.fails(err, "check that the NAS has mounted its disk")
			m.check(os.Rename(dir+".away", dir))
			third, err := m.start(podOf("third", "db"))
			m.check(err)
			m.wantRow(third)
			m.check(m.node.Cleanup("third"))

			_, err = m.leader.Retire(t.Context(), m.volumes["db"], m.all())
			m.check(err)
			m.wantRow(filepath.Join(s.dir, "archived-"+filepath.Base(dir)))
		})
	}
}

func TestKernelPasswords(t *testing.T) {
	m := newMachine(t)
	for i, password := range []string{"a,b,,c,uid=5", ",first and last,", ` "it's" $HOME \ %s `, "pässwörd-密码"} {
		m.setPassword(password)
		if _, err := m.provision(smb("data", "nosharesock"), fmt.Sprint("claim", i)); err != nil {
			t.Errorf("with the password %q: %v", password, err)
		}
	}
	m.check(os.MkdirAll("/mnt/smb/part", 0o755))
	m.check(os.WriteFile("/mnt/smb/row", []byte("1"), 0o644))
	for name, volume := range map[string]*v1.CSIVolumeSource{
		"guest": nas.InPod("//127.0.0.1/open house", []string{"guest", "ro"}, ""),
		"user":  nas.InPod("//nas.invalid/data", []string{"addr=127.0.0.1", "iocharset=utf8", "file_mode=0660"}, "login"),
	} {
		dir, err := m.start(podWith(name, v1.VolumeSource{CSI: volume}))
		m.check(err)
		m.wantRow(dir)
	}
}

func TestKernelMistakes(t *testing.T) {
	m := newMachine(t)
	guest := smb("data")
	guest.class.Parameters = map[string]string{"source": "//127.0.0.1/data"}
	for _, tt := range []struct {
		server
		want string
	}{
		{nfs("/nowhere", "vers=4.2"), "check the name of the share"},
		{nfs("/mnt", "vers=3", "nolock"), "exports it to this machine"},
		{nfs("/squashed"), "no_root_squash"},
		{nfs("/data", "vers=4.2", "port=9"), "check that the server is on"},
		{smb("nowhere"), "check the name of the share"},
		{smb("data", "port=9"), "check that the server is on"},
		{smb("data", "colour=blue"), "check the mount options"},
		{guest, "admits no guests"},
	} {
		_, err := m.provision(tt.server, "db")
		m.fails(err, tt.want)
	}
	m.password = "not the one"
	_, err := m.provision(smb("data"), "db")
	m.fails(err, "check username and password in the Secret nas/login")
}

// cable passes connections on to a port, and nothing while it is locked.
type cable struct{ sync.RWMutex }

type through struct {
	*cable
	io.Writer
}

func (w through) Write(p []byte) (int, error) {
	w.RLock()
	defer w.RUnlock()
	return w.Writer.Write(p)
}

func (c *cable) listen(m *machine, to int) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // it stays, for the clients take leave late
	m.check(err)
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(through{c, to}, from) // either end may hang up
		to.Close()
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", to)); err == nil {
				go pass(server, client)
				go pass(client, server)
			}
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

func TestKernelHang(t *testing.T) {
	for name, both := range map[string][2]server{"nfs": {nfs("/data", "vers=4.2"), smb("data")}, "smb": {smb("data"), nfs("/data")}} {
		t.Run(name, func(t *testing.T) {
			m, wire := newMachine(t), &cable{}
			hanging, other := *both[0].class, both[1]
			hanging.MountOptions = append(hanging.MountOptions, fmt.Sprint("port=", wire.listen(m, both[0].port)))
			dir, err := m.provision(server{class: &hanging, dir: both[0].dir}, "db")
			m.check(err)
			pod := podOf("user", "db")
			at, err := m.start(pod)
			m.check(err)
			m.check(os.WriteFile(filepath.Join(at, "row"), []byte("1"), 0o644))
			quick := func(what string, within time.Duration, do func() error) {
				t.Helper()
				began := time.Now()
				if m.check(do()); time.Since(began) > within {
					t.Errorf("%s took %s", what, time.Since(began))
				}
			}

			wire.Lock()
			heal := sync.OnceFunc(wire.Unlock)
			defer heal()
			m.restart()
			quick("adopting the mount", 5*time.Second, func() error { _, err := m.node.Setup(t.Context(), pod, spec.PodInfo{}, m); return err })
			quick("measuring the pod", 5*time.Second, func() error { _, err := m.node.Disk(t.Context(), pod); return err })
			before := runtime.NumGoroutine()
			poll.Gently(t, time.Minute, func() error {
				if said := m.faults(); !strings.Contains(said, "does not answer") || !strings.Contains(said, "pod shop/user") {
					return fmt.Errorf("the status says %q", said)
				}
				return nil
			})
			_, err = m.start(pod)
			m.fails(err, "does not answer")
			if more := runtime.NumGoroutine() - before; more > 5 {
				t.Errorf("%d goroutines have piled up", more)
			}
			quick("another share", 20*time.Second, func() error {
				if _, err := m.provision(other, "other"); err != nil {
					return err
				}
				_, err := m.start(podOf("neighbour", "other"))
				return err
			})
			quick("removing the pod", 10*time.Second, func() error { return m.node.Cleanup(pod.UID) })
			quick("a new mount", time.Minute, func() error {
				_, err := m.start(podOf("late", "db"))
				m.fails(err, "check that the server is on")
				return nil
			})

			heal()
			poll.NoError(t, 3*time.Minute, func() (err error) { at, err = m.start(podOf("late", "db")); return err })
			m.wantRow(at)
			m.wantRow(dir)
		})
	}
}
