package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// guestOf makes a composed Deployment join the network of another, as `network_mode: service:` does.
func guestOf(owner, manifest string) string {
	return strings.NewReplacer(
		`'{"containers"`, fmt.Sprintf(`'{"networkOf": {"app": %q}, "containers"`, owner),
		"    spec:\n", "    spec:\n      affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "+
			"[{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: "+owner+"}}}]}}\n",
	).Replace(manifest)
}

// Whatever happens to either pod, the guest ends up running in the sandbox that its owner has then. What happens to the
// guest alone does not restart the owner.
func TestAGuestFollowsItsOwner(t *testing.T) {
	forSeeds(t, 1, 100, func(t *testing.T, seed uint64) {
		w := NewWalk(seed)
		Run(t, pick(w, []int{3, 3, 3, 1}), func(s *Site) {
			vpn, app := unit{"vpn", 1}, unit{"app", 1}
			update := func(u unit) func() {
				return func() {
					w.version++
					manifest := composed(Web(u.app, 1, w.version), "web")
					if u == app {
						manifest = guestOf(vpn.app, manifest)
					}
					s.Must(s.Peers[0].Apply(u.app, manifest))
				}
			}
			together := func() (sandbox string) {
				s.Await(4*time.Minute, "the guest to join its owner", func() error {
					owner, guest := vpn.pod(s, "start"), app.pod(s, "start")
					both := append(vpn.containers(s), app.containers(s)...)
					if len(both) != 2 || both[0].Network != both[1].Network || both[0].Machine != both[1].Machine || guest.Status.PodIP != owner.Status.PodIP {
						return fmt.Errorf("it has %s on %s, and the owner %s", guest.Status.PodIP, guest.Spec.NodeName, owner.Status.PodIP)
					}
					sandbox = both[0].Network
					return nil
				})
				return sandbox
			}
			update(app)()
			update(vpn)()
			for range 6 {
				before, u := together(), pick(w, []unit{vpn, app})
				switch verb := pick(w, []podoptions.Verb{"", "", "stop", "restart"}); verb {
				case "":
					strike(w, s, u.pod(s, "start"), update(u))
					continue
				case "stop":
					s.Must(s.Peers[0].Order(verb, u.pod(s, "start").Name))
					if u.pod(s, verb); u == vpn {
						app.pod(s, "start") // as under Docker, it goes on without a network
					}
					s.Must(s.Peers[0].Order("start", u.pod(s, verb).Name))
				default:
					s.Must(s.Peers[0].Order(verb, u.pod(s, "start").Name))
				}
				if together() != before && u == app {
					s.Fatalf("a verb for the guest has restarted its owner")
				}
			}
			together()
			for _, u := range []unit{app, vpn} {
				s.Must(s.Peers[0].Order("stop", u.pod(s, "start").Name))
				u.pod(s, "stop")
			}
			s.Must(s.Peers[0].Apply(vpn.app, composed(Web(vpn.app, 0, w.version), "web")))
			s.Must(s.Peers[0].Order("start", app.pod(s, "stop").Name))
			s.Await(time.Minute, "a guest without an owner to be blocked, and to have no address", func() error {
				pods, err := s.Peers[0].Pods(app.app)
				if err == nil && (health.OfStart(&pods[0], "web").Outlook != health.Stuck || pods[0].Status.PodIP != "") {
					err = fmt.Errorf("it has %q, and is %+v", pods[0].Status.PodIP, health.OfStart(&pods[0], "web"))
				}
				return err
			})
		})
	})
}
