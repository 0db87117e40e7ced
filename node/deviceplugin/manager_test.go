package deviceplugin

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	quantity "k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"github.com/rundigitalplatform/rookery/node/deviceplugin/plugintest"
)

const stick = "example.com/stick"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func has(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %s", got, want)
	}
}

func all(types.UID) bool { return true }

func load(dir string, here func(types.UID) bool) *Manager {
	m := NewManager(Config{
		Dir: Dir(dir), Configured: []v1.ResourceName{"example.com/own"}, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
	})
	m.Load(here)
	return m
}

func plug(t *testing.T, m *Manager, preStart bool, ids ...string) *plugintest.Plugin {
	p := plugintest.New()
	p.PreStart = preStart
	follow, err := m.Register(t.Context(), stick, []string{api.Version}, p)
	must(t, err)
	go follow(t.Context())
	p.List(ids...)
	synctest.Wait()
	return p
}

// podOf has a container for each word: i, s or c for init, sidecar or other, and its number of devices.
func podOf(uid string, words ...string) *v1.Pod {
	pod := &v1.Pod{}
	pod.UID = types.UID(uid)
	for i, word := range words {
		c := v1.Container{Name: fmt.Sprint(word[:1], i)}
		c.Resources.Limits = v1.ResourceList{stick: quantity.MustParse(word[1:])}
		if word[0] == 's' {
			c.RestartPolicy = new(v1.ContainerRestartPolicyAlways)
		}
		if word[0] == 'c' {
			pod.Spec.Containers = append(pod.Spec.Containers, c)
		} else {
			pod.Spec.InitContainers = append(pod.Spec.InitContainers, c)
		}
	}
	return pod
}

func start(t *testing.T, m *Manager, pod *v1.Pod, c *v1.Container, sandbox string) (ids []string, err error) {
	edits, err := m.Allocate(t.Context(), pod, c, sandbox)
	if err != nil || len(edits.Env) == 0 {
		return nil, err
	}
	return strings.Fields(edits.Env[0].Value), m.PreStart(t.Context(), pod, c)
}

func startOne(t *testing.T, m *Manager, uid, sandbox string) string {
	pod := podOf(uid, "c1")
	return fmt.Sprint(start(t, m, pod, &pod.Spec.Containers[0], sandbox))
}

func TestInitContainersPassTheirDevicesOn(t *testing.T) {
	for words, want := range map[string]string{
		"c0":       "",
		"i2 c1 c1": "prefer 2 with []; allocate [b c]; allocate [b]; allocate [c]",
		"i1 c2":    "prefer 1 with []; allocate [c]; prefer 2 with [c]; allocate [c b]",
		"s1 i1 c1": "prefer 1 with []; allocate [c]; prefer 1 with []; allocate [b]; allocate [b]",
	} {
		synctest.Test(t, func(t *testing.T) {
			m, pod := load(t.TempDir(), all), podOf("p", strings.Fields(words)...)
			p := plug(t, m, false, "a", "b", "c", "!d")
			for _, c := range append(pod.Spec.InitContainers, pod.Spec.Containers...) {
				_, err := start(t, m, pod, &c, "1")
				must(t, err)
			}
			if got := p.Calls(); got != want {
				t.Errorf("%s: %s, want %s", words, got, want)
			}
		})
	}
}

func TestAllocateOnceASandboxAndPreStartEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := load(t.TempDir(), all)
		p := plug(t, m, true, "a")
		for _, sandbox := range []string{"1", "1", "2"} {
			has(t, startOne(t, m, "p", sandbox), "[a] <nil>")
		}
		has(t, p.Calls(), "allocate [a]; prestart [a]; prestart [a]; allocate [a]; prestart [a]")
		p.Crash()
		synctest.Wait()
		has(t, startOne(t, m, "p", "2"), "is not running")
	})
}

func TestPluginHangsIsReplacedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := load(t.TempDir(), all)
		old := plug(t, m, false, "a", "!b")
		old.Hung.Store(true)
		has(t, startOne(t, m, "p", "1"), "did not answer GetPreferredAllocation within 30s")
		has(t, m.Faults(), "did not answer")
		time.Sleep(pingEvery + callTimeout)
		has(t, m.Faults(), "does not answer")
		has(t, m.Counts(), "{0 0}")

		next := plug(t, m, false, "a", "!b")
		old.Crash()
		synctest.Wait()
		has(t, startOne(t, m, "p", "1"), "[a] <nil>")
		has(t, fmt.Sprint(m.Counts(), m.Faults()), "{2 1}] []")

		next.Crash()
		time.Sleep(2 * forgetAfter)
		for _, wanted := range []bool{false, true, false} {
			has(t, m.Faults(), "is not running")
			must(t, m.Forget(func(v1.ResourceName) bool { return wanted }))
			m.Release("p")
		}
		has(t, load(string(m.cfg.Dir), all).Counts(), "map[]")
	})
}

func TestRefusedPlugins(t *testing.T) {
	for _, c := range [][3]string{
		{stick, "v1alpha", "speaks v1beta1"}, {"cpu", api.Version, "not the name"}, {"example.com/own", api.Version, "remove it"},
	} {
		m := load(t.TempDir(), all)
		_, err := m.Register(t.Context(), v1.ResourceName(c[0]), c[1:2], plugintest.New())
		has(t, err, c[2])
		has(t, m.Faults(), c[2])
		has(t, m.Counts(), "map[]")
	}
}

func TestNothingStartsWithoutTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		m := load(dir, all)
		plug(t, m, false, "a")
		must(t, os.RemoveAll(dir))
		for range 2 {
			has(t, startOne(t, m, "p", "1"), "record the devices")
		}
		must(t, os.Mkdir(dir, 0o700))
		must(t, os.WriteFile(m.checkpoint(), []byte(`{"exam`), 0o600))
		m = load(dir, all)
		has(t, startOne(t, m, "p", "1"), "cannot be read")
		has(t, m.Faults(), m.checkpoint())
	})
}
