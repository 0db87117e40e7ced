package ingress

import (
	"crypto/x509"
	"sync"

	corev1 "k8s.io/api/core/v1"
)

// Fault is something that an object asks for and does not get, or a port that this peer cannot open.
type Fault struct {
	Object  corev1.ObjectReference // zero for a port
	Port    uint16
	Message string
	Cure    string // of a port
	Closed  bool   // the object is an Ingress whose annotations let nobody in
}

// Faults collects what [Proxy.Run], [Status] and [Certificates] find, for as long as they run. The zero value has none.
// It may be used concurrently.
type Faults struct{ bySource sync.Map }

// List returns all, in no order.
func (f *Faults) List() (all []Fault) {
	for _, faults := range f.bySource.Range {
		all = append(all, faults.([]Fault)...)
	}
	return all
}

// set replaces the faults of one source. f may be nil.
func (f *Faults) set(source any, faults []Fault) {
	switch {
	case f == nil:
	case len(faults) == 0:
		f.bySource.Delete(source)
	default:
		f.bySource.Store(source, faults)
	}
}

func faultsOf(problems []problem) (all []Fault) {
	for _, p := range problems {
		opts, _ := parseOptions(p.ingress, options{}) // its errors are among the problems
		all = append(all, Fault{Object: referenceTo(p.ingress), Message: p.message, Closed: opts.guard.refused})
	}
	return all
}

func acmeFault(of corev1.ObjectReference, why string) Fault {
	return Fault{Object: of, Message: "no certificate by ACME: " + why}
}

// Served returns the certificates of Secrets that clients are shown, by "namespace/name" of the Secret.
func (p *Proxy) Served() map[string]*x509.Certificate {
	p.certs.mu.Lock()
	defer p.certs.mu.Unlock()
	all := map[string]*x509.Certificate{}
	for ref, s := range p.certs.secrets {
		if s.cert != nil && s.cert.Leaf != nil {
			all[ref.namespace+"/"+ref.name] = s.cert.Leaf
		}
	}
	return all
}
