package ingress

import (
	"context"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/ingress/acme"
	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

const (
	annotationACME = gateway.AnnotationACME

	// acmePace bounds how often certificates are looked at while many objects change.
	acmePace = 250 * time.Millisecond
)

// ACME says who issues certificates (RFC 8555).
type ACME struct {
	// Directory is the issuer's URL; empty means none.
	Directory string
	// Email is told of problems by some issuers; empty is none.
	Email string
	// Client speaks to the issuer; nil means http.DefaultClient.
	Client *http.Client
	// DNS proves the hosts of its domains by dns-01, wildcards too. Others, and all if it is nil, are proved by http-01.
	DNS *dns01.Solver
	// Leftover is told why challenges that are over are still published, and nil when none is. May be nil.
	Leftover func(error)
}

// Problems are the [Problems] of an Ingress, and that it asks for certificates while there is no issuer.
func (a ACME) Problems(namespace string, given map[string]string) []string {
	all := Problems(namespace, given)
	if a.Directory == "" && given[annotationACME] == "true" {
		all = append(all, "annotation "+annotationACME+" has no effect: "+gateway.NoIssuer)
	}
	return all
}

// Certificates obtains and renews, as the leader, certificates by ACME for Ingresses and Gateways that ask for it, and
// keeps them in the Secrets that they name. It blocks until ctx ends; cfg.Informers are a term's, which the caller closes.
func Certificates(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	o := newOrders(cfg)
	cfg.Informers.Start(ctx.Done())
	networking, changed := cfg.Informers.Networking().V1(), follow.Each(func(any) { o.changed() })
	unwatch, err := follow.Watch(ctx, cfg.Logger, follow.Handlers{
		networking.Ingresses().Informer(): changed, networking.IngressClasses().Informer(): changed,
	})
	defer unwatch()
	if err != nil {
		return err
	}
	var following sync.WaitGroup
	following.Go(func() { o.gateways.run(ctx, o.changed) })
	o.loop.Within(0)
	o.loop.Run(ctx)
	following.Wait()
	o.manager.Wait()
	o.report(nil, nil)
	return nil
}

// orders connect the objects that ask for certificates with the manager that gets them.
type orders struct {
	cfg      Config
	kinds    kinds
	gateways *gateways
	ledger   hostLedger
	secrets  cache.Indexer // nil until a certificate is wanted
	manager  *acme.Manager
	loop     *follow.Loop
	told     map[Fault]bool // by Events, of the faults that last
}

func newOrders(cfg Config) *orders {
	o := &orders{cfg: cfg, kinds: newKinds(cfg.Informers), gateways: newGateways(cfg, "gatewayclasses", "gateways", "listenersets")}
	o.loop = follow.NewLoop(follow.Config{
		Apply: o.sync, RetryMin: time.Second, RetryMax: time.Minute,
		Failed: func(err error, _ time.Duration) {
			cfg.Logger.Warn("certificates are not looked at, trying again", "err", err)
		},
	})
	o.manager = acme.New(acme.Config{
		Directory: cfg.ACME.Directory, Email: cfg.ACME.Email, HTTP: cfg.ACME.Client, DNS: cfg.ACME.DNS,
		Client: cfg.Client, Changed: o.changed, Logger: cfg.Logger,
	})
	return o
}

func (o *orders) changed() { o.loop.Changed(acmePace) }

func (o *orders) sync(ctx context.Context, _ bool) error {
	all, err := o.kinds.ours()
	if err != nil {
		return err
	}
	asked := orderedBy(all, o.gateways.merged(), o.cfg.BalancerClass != "", o.cfg.ACME.DNS.Proves)
	if len(asked) > 0 {
		if err := o.ledger.follow(ctx, o.cfg, o.changed); err != nil {
			return err
		}
		asked = allowed(asked, o.ledger.recorded().Certify)
	}
	wanted, refused := certificatesOf(asked)
	var wants []acme.Want
	for _, c := range wanted {
		wants = append(wants, acme.Want{Secret: c.key(), Hosts: c.hosts, Have: o.secret(ctx, c.key())})
	}
	report := o.manager.Sync(ctx, wants)
	o.loop.Within(report.Next)
	var faults []Fault
	for _, r := range refused {
		faults = append(faults, acmeFault(r.of, r.why))
	}
	for _, c := range wanted {
		for _, of := range c.of {
			if why := report.Problems[c.key()]; why != "" {
				faults = append(faults, acmeFault(of, why+" (Secret "+c.name+")"))
			}
		}
	}
	o.report(faults, report.Leftover)
	return o.tell(ctx, faults)
}

// secret is one from memory; nil: there is none.
func (o *orders) secret(ctx context.Context, name types.NamespacedName) *corev1.Secret {
	if o.secrets == nil {
		o.secrets = followSecrets(ctx, o.cfg.Client, o.changed, informers.WithTransform(acme.Slim))
	}
	obj, _, _ := o.secrets.GetByKey(name.String()) // which never fails
	secret, _ := obj.(*corev1.Secret)
	return secret
}

func (o *orders) report(faults []Fault, leftover error) {
	o.cfg.Faults.set(o, faults)
	if o.cfg.ACME.Leftover != nil {
		o.cfg.ACME.Leftover(leftover)
	}
}

// tell makes an Event of each fault, once for as long as it lasts.
func (o *orders) tell(ctx context.Context, faults []Fault) (failed error) {
	told := map[Fault]bool{}
	for _, f := range faults {
		if !o.told[f] && !told[f] {
			if err := tell(ctx, o.cfg.Client, f.Object, f.Message); err != nil {
				failed = err
				continue
			}
		}
		told[f] = true
	}
	o.told = told
	return failed
}
