package copies

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	fakesnapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned/fake"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }

// site is some peers with one API, and the volume "data". The test is the leader and the pods.
type site struct {
	t       *testing.T
	client  kubernetes.Interface
	kept    snapshots.Interface
	factory informers.SharedInformerFactory
	dirs    map[string]string

	mu     sync.Mutex
	peers  map[string]*peer
	cut    map[string]bool // nobody reaches them
	wire   *wire
	user   string // the peer with a pod
	behind error  // why the API may not be up to date
	room   int64

	freezes     []string // what was done to pods
	unfreezable string   // a volume
}

type peer struct {
	*Copier
	web    *httptest.Server
	events *record.FakeRecorder
	stop   func()
}

// fakeSnapshots is the client of an API that begins no watch with what there is.
type fakeSnapshots struct{ snapshots.Interface }

func (fakeSnapshots) IsWatchListSemanticsUnSupported() bool { return true }

// versioned has a pretended API refuse to write an object that has changed, and delete one that nothing holds.
func versioned(f *clienttesting.Fake, objects clienttesting.ObjectTracker) {
	revision := 0
	f.PrependReactor("update", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		obj := a.(clienttesting.UpdateAction).GetObject()
		next := obj.(metav1.Object)
		now, err := objects.Get(a.GetResource(), "", next.GetName())
		if err != nil {
			return true, nil, err
		}
		if now.(metav1.Object).GetResourceVersion() != next.GetResourceVersion() {
			return true, nil, apierrors.NewConflict(a.GetResource().GroupResource(), next.GetName(), errors.New("it has changed"))
		}
		if next.GetDeletionTimestamp() != nil && len(next.GetFinalizers()) == 0 {
			return true, obj, objects.Delete(a.GetResource(), "", next.GetName())
		}
		revision++
		next.SetResourceVersion(strconv.Itoa(revision))
		return true, obj, objects.Update(a.GetResource(), obj, "")
	})
}

func newSite(t *testing.T, names ...string) *site {
	privileged.Require(t)
	//lint:ignore SA1019 its module has no other
	client, kept := fake.NewClientset(), fakesnapshots.NewSimpleClientset()
	versioned(&client.Fake, client.Tracker())
	versioned(&kept.Fake, kept.Tracker())
	s := &site{
		t: t, client: client, kept: fakeSnapshots{kept}, factory: informers.NewSharedInformerFactory(client, 0), room: 1 << 40,
		dirs: map[string]string{}, peers: map[string]*peer{}, cut: map[string]bool{},
	}
	stop := make(chan struct{})
	t.Cleanup(func() { close(stop); s.factory.Shutdown() })
	s.factory.Core().V1().PersistentVolumes().Informer()
	s.factory.Start(stop)
	s.factory.WaitForCacheSync(stop)
	for _, name := range names {
		s.dirs[name] = t.TempDir()
		t.Cleanup(func() {
			if err := unix.Unmount(filepath.Join(s.dirs[name], "pool"), 0); err != nil && !errors.Is(err, unix.ENOENT) {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		for _, name := range names {
			s.peer(name).stop()
		}
	})
	for _, name := range names {
		s.start(name)
	}
	return s
}

func (s *site) openStore(name string) (*btrfs.Store, error) {
	return btrfs.Open(btrfs.Config{Dir: s.dirs[name], Log: slog.New(slog.DiscardHandler), Step: 128 << 20, Reserve: 1})
}

// start starts the daemon of a peer.
func (s *site) start(name string) {
	p := &peer{events: record.NewFakeRecorder(1000)}
	p.Copier = New(Config{
		Peer: name, Client: s.client, Volumes: s.factory.Core().V1().PersistentVolumes(), Snapshots: s.kept, Dir: s.dirs[name],
		Log: slog.New(slog.NewTextHandler(s.t.Output(), nil)).With("on", name), Events: p.events, Freeze: s.freeze,
		Current: func(context.Context) (err error) { s.with(func() { err = s.behind }); return err },
		Room:    func() (room int64, _ error) { s.with(func() { room = s.room }); return room, nil },
		Used:    func() bool { _, err := os.Stat(filepath.Join(s.dirs[name], "pool")); return err == nil },
		Store: func() (volume.Snapshotter, error) {
			if strings.HasPrefix(name, "plain") {
				return plain.Open(plain.Config{Dir: s.dirs[name], Freeze: s.freeze})
			}
			return s.openStore(name)
		},
		User: func(string, string) (pod string) {
			s.with(func() { pod = map[string]string{s.user: "db-0"}[name] })
			return pod
		},
		Peers: func() map[string]lifecycle.Peer {
			all := map[string]lifecycle.Peer{"witness": {Alive: true, Witness: true}}
			for other := range s.dirs {
				s.with(func() { all[other] = lifecycle.Peer{Alive: !s.cut[other] && !s.cut[name]} })
			}
			return all
		},
		Do: func(to string, req *http.Request) (*http.Response, error) { return s.do(name, to, req) },
	})
	p.web = httptest.NewServer(p.Handler())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	p.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		p.web.CloseClientConnections()
		p.web.Close()
		if store, is := p.shelf.opened().(*btrfs.Store); is {
			s.must(store.Close())
		}
	})
	s.with(func() { s.peers[name] = p })
	for _, run := range []func(context.Context) error{p.Run, p.RunSnapshots} {
		running.Go(func() {
			if err := run(ctx); err != nil {
				s.t.Error(err)
			}
		})
	}
}

func (s *site) do(from, to string, req *http.Request) (*http.Response, error) {
	s.mu.Lock()
	p, cut, line := s.peers[to], s.cut[to] || s.cut[from], s.wire
	s.mu.Unlock()
	if cut || p == nil {
		return nil, errors.New("no route to host")
	}
	if line != nil && req.Body != nil {
		req.Body = io.NopCloser(line.carry(req.Body))
	}
	req.URL.Scheme, req.URL.Host = "http", strings.TrimPrefix(p.web.URL, "http://")
	return http.DefaultClient.Do(req)
}

// wire is one that breaks for good when so many bytes went over it, and counts them.
type wire struct {
	mu           sync.Mutex
	breaks, sent int
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

func (l *wire) carry(r io.Reader) io.Reader {
	return readerFunc(func(b []byte) (int, error) {
		n, err := r.Read(b)
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.sent += n; l.sent > l.breaks {
			return 0, errors.New("the line is down")
		}
		return n, err
	})
}

func (s *site) with(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// change changes the site, and tells the peers.
func (s *site) change(do func()) {
	s.with(do)
	for name := range s.dirs {
		s.peer(name).Changed()
	}
}

func (s *site) peer(name string) (p *peer) {
	s.with(func() { p = s.peers[name] })
	return p
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) eventually(what string, is func() bool) {
	s.t.Helper()
	poll.Until(s.t, time.Minute, what, is)
}

func newVolume(name string, notes map[string]string) *v1.PersistentVolume {
	return &v1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: notes, Finalizers: []string{volume.FilesFinalizer}},
		Spec: v1.PersistentVolumeSpec{
			PersistentVolumeReclaimPolicy: v1.PersistentVolumeReclaimDelete,
			ClaimRef:                      &v1.ObjectReference{Kind: "PersistentVolumeClaim", Namespace: "shop", Name: name},
			PersistentVolumeSource: v1.PersistentVolumeSource{CSI: &v1.CSIPersistentVolumeSource{
				Driver: volume.Driver, VolumeHandle: name, VolumeAttributes: map[string]string{"kind": volume.KindReplicated},
			}},
		},
	}
}

func (s *site) create(name string, notes map[string]string) {
	s.t.Helper()
	_, err := s.client.CoreV1().PersistentVolumes().Create(s.t.Context(), newVolume(name, notes), metav1.CreateOptions{})
	s.must(err)
}

// begin makes the volume on a peer, with a copy on another, and has a pod write to it.
func (s *site) begin(home, copy, text string) {
	s.t.Helper()
	s.create("data", map[string]string{volume.HomeAnnotation: home, volume.CopiesAnnotation: copy})
	s.write(home, "file", text)
	s.end()
}

func (s *site) volume() *v1.PersistentVolume {
	s.t.Helper()
	pv, err := s.client.CoreV1().PersistentVolumes().Get(s.t.Context(), "data", metav1.GetOptions{})
	s.must(err)
	return pv
}

func (s *site) record() *lifecycle.Record { return new(volume.RecordOf(s.volume(), nil)) }

// tell changes the volume as the leader or a person does.
func (s *site) tell(change func(pv *v1.PersistentVolume)) {
	s.t.Helper()
	s.eventually("the volume is written", func() bool {
		pv := s.volume()
		change(pv)
		_, err := s.client.CoreV1().PersistentVolumes().Update(s.t.Context(), pv, metav1.UpdateOptions{})
		return err == nil
	})
}

// open has a pod of a peer use a volume until end is called, and returns where its files are.
func (s *site) open(on, name string) string {
	s.t.Helper()
	s.change(func() { s.user = on })
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	path, err := s.peer(on).Open(ctx, newVolume(name, nil))
	s.must(err)
	return path
}

func (s *site) end() { s.change(func() { s.user = "" }) }

func (s *site) write(on, file, text string) {
	s.t.Helper()
	s.must(os.WriteFile(filepath.Join(s.open(on, "data"), file), []byte(text), 0o600))
}

// finds has a pod look at the file of a volume.
func (s *site) finds(on, name, want string) {
	s.t.Helper()
	if text, err := os.ReadFile(filepath.Join(s.open(on, name), "file")); err != nil || string(text) != want {
		s.t.Errorf("%s on %s has %q, want %q: %v", name, on, text, want, err)
	}
}

// copied waits until a peer has all of the volume, and is recorded as in sync.
func (s *site) copied(to string) {
	s.t.Helper()
	s.eventually(to+" has all", func() bool {
		r := s.record()
		lag, known := s.inventory(r.Primary()).Lags["data"][to]
		return known && lag == 0 && slices.Contains(r.InSync, to) && s.inventory(to).Data["data"].Head.Snapshot != ""
	})
}

func (s *site) inventory(of string) Inventory {
	s.t.Helper()
	inv, err := s.peer(of).Inventory(s.t.Context(), of, true)
	s.must(err)
	return inv
}

// keptOn waits for kept data on a peer.
func (s *site) keptOn(on, reason string) (name string, d Data) {
	s.t.Helper()
	s.eventually(on+" keeps data that is "+reason, func() bool {
		for name, d = range s.inventory(on).Data {
			if d.Kept != nil && d.Kept.Reason == reason {
				return true
			}
		}
		return false
	})
	return name, d
}

func (s *site) told(on, reason string) {
	s.t.Helper()
	s.eventually(on+" tells "+reason, func() bool {
		select {
		case event := <-s.peer(on).events.Events:
			return strings.Contains(event, reason)
		default:
			return false
		}
	})
}
