package deviceplugin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/rundigitalplatform/rookery/node/deviceplugin/plugintest"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// walk is a machine to which random things happen.
type walk struct {
	t       *testing.T
	random  *rand.Rand
	m       *Manager
	plugin  *plugintest.Plugin // nil: it does not run
	listed  []string
	pods    []*walker
	sandbox int
}

type walker struct {
	*v1.Pod
	running map[string][]string // devices by container
	had     map[string][]string // the same, since the devices last changed
	ran     map[string]bool     // in this sandbox
}

// TestWalk checks that no device is in two containers that run, that a container gets as many healthy devices as it
// wants and the same ones again, and that it waits only if it has to.
func TestWalk(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &walk{t: t, random: rand.New(rand.NewPCG(seed, 0)), m: load(t.TempDir(), all)}
				w.listed = []string{"a", "b", "c", "d", "e", "f"}
				w.plugin = plug(t, w.m, false, w.listed...)
				for step := 0; step < 150 && !t.Failed(); step++ {
					w.step(step)
					var starts sync.WaitGroup
					for _, pod := range w.pods {
						starts.Go(func() { w.start(pod) })
					}
					starts.Wait()
					w.checkExclusive()
				}
			})
		})
	}
}

func (w *walk) step(n int) {
	pick := w.random.IntN
	switch verb := pick(12); {
	case len(w.pods) == 0 || verb < 2 && len(w.pods) < 4:
		words := []string{fmt.Sprint("c", 1+pick(2))}
		for range pick(4) {
			words = append(words, fmt.Sprintf("%c%d", "isc"[pick(3)], pick(3)))
		}
		w.pods = append(w.pods, &walker{podOf(fmt.Sprint(n), words...), map[string][]string{}, map[string][]string{}, map[string]bool{}})
	case verb < 4:
		i := pick(len(w.pods))
		w.m.Release(w.pods[i].UID)
		w.pods = slices.Delete(w.pods, i, i+1)
	case verb < 6: // a container crashes
		delete(w.pods[pick(len(w.pods))].running, "c0")
	case verb < 9:
		w.replug()
	default:
		w.restart(verb > 9, verb > 10)
	}
	synctest.Wait()
}

// replug starts the plugin, or makes one device healthy, unhealthy or another.
func (w *walk) replug() {
	if w.plugin == nil {
		w.plugin = plug(w.t, w.m, false, w.listed...)
		return
	}
	i := w.random.IntN(len(w.listed))
	w.listed[i] = fmt.Sprintf([]string{"%c", "%c", "!%c", "%c2"}[w.random.IntN(4)], 'a'+i)
	w.plugin.List(w.listed...)
	for _, pod := range w.pods {
		clear(pod.had)
	}
}

func (w *walk) restart(daemon, machine bool) {
	if w.plugin != nil {
		w.plugin.Crash()
		w.plugin = nil
	}
	if daemon {
		w.m = load(string(w.m.cfg.Dir), func(uid types.UID) bool {
			return slices.ContainsFunc(w.pods, func(p *walker) bool { return p.UID == uid })
		})
	}
	if machine {
		w.sandbox++
		for _, pod := range w.pods {
			clear(pod.running)
			clear(pod.ran)
		}
	}
}

// start starts a pod's next container; an init container that ran has ended by then.
func (w *walk) start(pod *walker) {
	for _, c := range spec.Containers(pod.Pod) {
		if c.Name[0] == 'i' && pod.ran[c.Name] {
			delete(pod.running, c.Name)
		} else if _, runs := pod.running[c.Name]; !runs {
			w.startContainer(pod, c)
			return
		}
	}
}

func (w *walk) startContainer(pod *walker, c *v1.Container) {
	ids, err := start(w.t, w.m, pod.Pod, c, fmt.Sprint(w.sandbox))
	had, limit := pod.had[c.Name], c.Resources.Limits[stick]
	switch {
	case err != nil:
		if w.plugin == nil && pod.ran[c.Name] || w.plugin != nil && (had != nil || w.allFit()) {
			w.t.Errorf("%s/%s need not wait: %v", pod.UID, c.Name, err)
		}
		return
	case int64(len(ids)) != limit.Value(), had != nil && !slices.Equal(had, ids):
		w.t.Errorf("%s/%s wants %d, had %v, and got %v", pod.UID, c.Name, limit.Value(), had, ids)
	case w.plugin == nil && len(ids) > 0 && !pod.ran[c.Name]:
		w.t.Errorf("%s/%s got %v without a plugin", pod.UID, c.Name, ids)
	case w.plugin == nil:
	case slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(w.listed, id) }):
		w.t.Errorf("%s/%s got %v of %v", pod.UID, c.Name, ids, w.listed)
	default:
		pod.had[c.Name] = ids
	}
	pod.running[c.Name], pod.ran[c.Name] = ids, true
}

// allFit counts as the scheduler does.
func (w *walk) allFit() bool {
	left := w.m.Counts()[stick].Healthy
	for _, pod := range w.pods {
		limit := resourcehelper.PodLimits(pod.Pod, resourcehelper.PodResourcesOptions{})[stick]
		left -= limit.Value()
	}
	return left >= 0
}

func (w *walk) checkExclusive() {
	user := map[string]string{}
	for _, pod := range w.pods {
		for name, ids := range pod.running {
			for _, id := range ids {
				if user[id] != "" {
					w.t.Errorf("%s is in %s and in %s/%s", id, user[id], pod.UID, name)
				}
				user[id] = fmt.Sprint(pod.UID, "/", name)
			}
		}
	}
}
