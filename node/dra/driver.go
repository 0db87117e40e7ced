package dra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	api "k8s.io/kubelet/pkg/apis/dra/v1"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// callTimeout bounds every call of a driver, and wipeAfter is how long its ResourceSlices outlast it; the kubelet's.
	callTimeout = 45 * time.Second
	wipeAfter   = 30 * time.Second
	// forgetAfter is how long a driver that has gone is a fault, if no pod needs it.
	forgetAfter = 5 * time.Minute
	// redialEvery is for a driver that does not listen, and whose registration is still there.
	redialEvery = 5 * time.Second
)

// driver is one that has asked to register here. The checkpoint has only its name.
type driver struct {
	connected []api.DRAPluginClient // oldest first: two overlap in a rolling update
	left      time.Time             // when one last went
	refused   error                 // why the last one could not register
	wiped     bool                  // its slices were deleted since it left
	recorded  bool                  // the checkpoint names it
}

// serving is the newest instance of a driver, which may be nil.
func (d *driver) serving(name string) (api.DRAPluginClient, error) {
	if d == nil || len(d.connected) == 0 {
		return nil, fmt.Errorf("the DRA driver %s is not running, or has not registered", name)
	}
	return d.connected[len(d.connected)-1], nil
}

// Register accepts a driver that has these services at conn. The caller must then run follow, which returns when its
// context ends, or when the driver does not answer and registered is false.
func (m *Manager) Register(name string, services []string, conn *grpc.ClientConn, registered func() bool) (
	follow func(context.Context), err error) {
	if name == "" || len(name) > resourcev1.DriverNameMaxLength || printable.Short(name, 100) != name {
		return nil, fmt.Errorf("%.100q is not the name of a driver", name)
	}
	if !slices.Contains(services, api.DRAPluginService) {
		err = fmt.Errorf("it speaks %.40q; use a release that speaks %s, for Kubernetes 1.34 or newer", services, api.DRAPluginService)
	}
	if err = m.admit(name, err); err != nil {
		return nil, err
	}
	m.cfg.Log.Info("DRA driver has registered", "driver", name)
	return func(ctx context.Context) { m.follow(ctx, name, conn, registered) }, nil
}

// admit has a new driver on disk, so that a later daemon deletes its slices if it does not return.
func (m *Manager) admit(name string, refused error) error {
	if m.unreadable != nil { // only Load sets it
		return m.unreadable
	}
	m.mu.Lock()
	d := m.driver(name)
	recorded := d.recorded
	d.left = time.Now() // it is not forgotten before it is followed
	m.mu.Unlock()
	if refused == nil && !recorded {
		refused = m.save()
	}
	m.mu.Lock()
	d.refused, d.recorded, d.wiped = refused, recorded || refused == nil, false
	m.mu.Unlock()
	m.loop.Changed(0)
	return refused
}

// driver finds or adds one. Called with mu.
func (m *Manager) driver(name string) *driver {
	if m.Drivers[name] == nil {
		m.Drivers[name] = &driver{}
	}
	return m.Drivers[name]
}

// follow counts a driver as running while the connection to it is up. Its service may restart apart from its registrar.
func (m *Manager) follow(ctx context.Context, name string, conn *grpc.ClientConn, registered func() bool) {
	client := api.NewDRAPluginClient(conn)
	for ctx.Err() == nil {
		conn.Connect()
		switch state := conn.GetState(); {
		case state == connectivity.Ready:
			m.connect(name, client, true)
			conn.WaitForStateChange(ctx, state)
			m.connect(name, client, false)
		case !registered():
			return
		default:
			wait, cancel := context.WithTimeout(ctx, redialEvery)
			if !conn.WaitForStateChange(wait, state) {
				conn.ResetConnectBackoff()
			}
			cancel()
		}
	}
}

// connect notes that an instance of a driver has come, or gone.
func (m *Manager) connect(name string, client api.DRAPluginClient, up bool) {
	m.mu.Lock()
	if d := m.driver(name); up {
		d.connected, d.wiped = append(d.connected, client), false
	} else {
		d.connected = slices.DeleteFunc(d.connected, func(other api.DRAPluginClient) bool { return other == client })
		d.left = time.Now()
	}
	m.mu.Unlock()
	m.loop.Within(0)
	m.cfg.Changed()
}

// sweepDrivers deletes the slices of drivers that have gone, so that no more pods come for their devices. Later it
// forgets those that no pod needs.
func (m *Manager) sweepDrivers(ctx context.Context) (failures error) {
	var gone []string
	forgot := false
	m.mu.Lock()
	for name, d := range m.Drivers {
		switch away := time.Since(d.left); {
		case len(d.connected) > 0:
		case away < wipeAfter:
			m.loop.Within(wipeAfter - away)
		case !d.wiped:
			gone = append(gone, name)
		case away < forgetAfter:
			m.loop.Within(forgetAfter - away)
		case !m.needed(name):
			delete(m.Drivers, name)
			forgot = true
		}
	}
	m.mu.Unlock()
	for _, name := range gone {
		failures = errors.Join(failures, m.wipe(ctx, name))
	}
	if forgot {
		failures = errors.Join(failures, m.save())
	}
	return failures
}

// needed tells whether a pod has a claim with a device of the driver. Called with mu.
func (m *Manager) needed(driver string) bool {
	for _, c := range m.Claims {
		if len(c.Pods) > 0 && slices.Contains(c.drivers(), driver) {
			return true
		}
	}
	return false
}

// wipe deletes a driver's slices of this node. One that returns publishes them again.
func (m *Manager) wipe(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own := fields.Set{resourcev1.ResourceSliceSelectorNodeName: m.cfg.Node, resourcev1.ResourceSliceSelectorDriver: name}
	err := m.cfg.API.ResourceSlices().DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: own.String()})
	if err != nil {
		return fmt.Errorf("delete the ResourceSlices of the DRA driver %s: %w", name, err)
	}
	m.cfg.Log.Warn("DRA driver has gone: its ResourceSlices are deleted", "driver", name)
	m.mu.Lock()
	d := m.driver(name)
	d.wiped = len(d.connected) == 0 && time.Since(d.left) >= wipeAfter
	m.mu.Unlock()
	m.loop.Changed(0)
	return nil
}

// call has a driver do something with one claim, and returns its answer about that claim. A failure is kept as the
// claim's until a call of that driver succeeds.
func call[Answer interface {
	comparable
	GetError() string
}](ctx context.Context, m *Manager, driver string, c *claim, verb string,
	f func(context.Context, api.DRAPluginClient, []*api.Claim) (map[string]Answer, error)) (answer Answer, err error) {
	m.mu.Lock()
	client, err := m.Drivers[driver].serving(driver)
	m.mu.Unlock()
	if err != nil {
		return answer, err
	}
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answers, err := f(limited, client, []*api.Claim{{Namespace: c.Namespace, Name: c.Name, Uid: string(c.UID)}})
	var none Answer
	var why string
	switch answer = answers[string(c.UID)]; {
	case err != nil && ctx.Err() != nil:
		return none, ctx.Err()
	case err != nil && limited.Err() != nil:
		why = fmt.Sprint("no answer within ", callTimeout)
	case err != nil:
		why = status.Convert(err).Message()
	case answer == none:
		why = "its answer leaves the claim out"
	default:
		why = answer.GetError()
	}
	if err != nil || why != "" {
		err = fmt.Errorf("the DRA driver %s failed to %s the ResourceClaim %s/%s: %s", driver, verb, c.Namespace, c.Name,
			printable.Short(why, 300))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.failed == nil {
		c.failed = map[string]error{}
	}
	c.failed[driver] = err
	return answer, err
}
