package deviceplugin

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/klog/v2"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
	upstream "k8s.io/kubernetes/pkg/kubelet/cm/devicemanager/plugin/v1beta1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

func serve(t *testing.T, dir string) (_ *Manager, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	s := &Server{
		Manager: load(dir, all), Label: func(string) error { return nil },
		Go: func(f func(context.Context)) { running.Go(func() { f(ctx) }) },
	}
	must(t, s.Start())
	t.Cleanup(running.Wait)
	return s.Manager, func() { cancel(); running.Wait() }
}

// Kubernetes' stub of a plugin registers in both ways, in a directory whose path is too long for a socket.
func TestRegistration(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	m, stop := serve(t, dir)
	opened, err := os.Open(dir)
	must(t, err)
	defer opened.Close()
	short := Dir(beneath.Self(int(opened.Fd())))
	stub := func(socket, name string) *upstream.Stub {
		devices := []*api.Device{{ID: "a", Health: api.Healthy}}
		p := upstream.NewDevicePluginStub(klog.Logger{}, devices, short.join(socket), name, false, false)
		must(t, p.Start(t.Context()))
		return p
	}
	await := func(calling, found int64) {
		t.Helper()
		poll.Until(t, time.Minute, "the devices are counted", func() bool {
			return m.Counts()["a.com/calling"].Healthy == calling && m.Counts()["a.com/found"].Healthy == found
		})
	}
	calling, found := stub("device-plugins/a.sock", "a.com/calling"), stub("plugins_registry/a.sock", "a.com/found")
	must(t, calling.Register(t.Context(), short.join("device-plugins/kubelet.sock"), "a.com/calling", ""))
	await(1, 1)

	stop()
	m, _ = serve(t, dir)
	await(0, 1)
	_, err = os.Stat(short.join("device-plugins/a.sock"))
	has(t, err, "no such file")
	must(t, calling.Stop(klog.Logger{}))
	must(t, found.Stop(klog.Logger{}))
	await(0, 0)
}
