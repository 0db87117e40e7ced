package peer

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/supervise"
	"github.com/rundigitalplatform/rookery/apps/imageupdate"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/authorities"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	keyexchange "github.com/rundigitalplatform/rookery/cluster/keyring/exchange"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/admission"
	"github.com/rundigitalplatform/rookery/control/apiserver/aggregation"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/peer/certificates"
	"github.com/rundigitalplatform/rookery/peer/metrics"
	"github.com/rundigitalplatform/rookery/volume"
)

// shared are the parts that keep what the whole cluster shares. [New] makes them: a peer may lead before its machine's
// parts are there.
type shared struct {
	imageUpdates *imageupdate.Updater

	api         *apiserver.Server
	secretsKeys *keyexchange.Exchange
	authorities *authorities.Keeper
	leases      *lease.Broker
	certs       *certificates.Keeper
	sources     *supervise.Supervisor
}

// valueProblem asks the packages that parse the values of annotations.
func valueProblem(key, value string) error {
	return errors.Join(volume.CheckAnnotation(key, value), imageupdate.CheckAnnotation(key, value),
		controller.CheckAnnotation(key, value))
}

// composeAPI makes the Kubernetes API.
func (p *Peer) composeAPI() (err error) {
	cfg, id := p.cfg, p.id
	var serviceCIDRs []netip.Prefix
	for _, r := range id.Settings().Ranges() {
		serviceCIDRs = append(serviceCIDRs, r.ServiceCIDR)
	}
	p.imageUpdates = newImageUpdates(p)
	p.api, err = apiserver.New(apiserver.Config{
		Store: p.store, Secrets: p.keys, Site: cfg.withPorts(heldBySite(p)), Alive: p.live.Alive,
		ClientCAs: id.Pool, Revoked: p.remote.Revoked, TokenKeys: id.ServiceAccountKeys, OIDC: cfg.OIDC, Audit: cfg.Audit,
		Passkey:      cfg.Passkey,
		ServiceCIDRs: serviceCIDRs, NodePorts: cfg.Ports.Node, APIPort: int(cfg.Ports.API),
		Kubelet: p.remote.Endpoint, KubeletPort: int(cfg.Ports.Kubelet), ConsolePath: console.Path,
		ConsolePeers: p.roster.Consoles, SiteAddresses: p.siteConsoles, Leader: p.store.Leader, Fenced: fencedPod(p),
		Faulty:            func() bool { return p.roster.Faulty(id.Name()) },
		TolerationSeconds: int64(cfg.EvictAfter.Seconds()), Components: p.components(),
		IngressProblems: cfg.Ingress.ACME.Problems, SettingsProblem: checkSettings, AttributesProblem: volume.CheckAttributes,
		ValueProblem: valueProblem, ClassProblem: volume.CheckClass, ImagePins: p.imageUpdates.Pin,
		OwnKinds:      admission.Validators{delivery.Resource().GroupResource(): delivery.Admit},
		Normalizers:   admission.Normalizers{delivery.Resource().GroupResource(): delivery.Normalize},
		UpdateProblem: func(annotations map[string]string) error { _, err := rollout.ParseWay(annotations); return err },
		FrontProxy: func() (aggregation.FrontProxy, error) { // what the API shows to extension servers
			ca, cert, key, err := id.FrontProxy()
			return aggregation.FrontProxy{CA: ca, Cert: cert, Key: key, Name: identity.FrontProxyName, ClientCA: id.CAPEM()},
				err
		},
		Logger: p.log.With("component", "apiserver"),
	})
	if err != nil {
		return err
	}
	p.machine.Metrics.MustRegister(metrics.New(metrics.Config{
		Self: id.Name(), Version: cfg.Version, Raft: p.store.Status, Members: p.members.Snapshot, Behind: p.roster.Behind,
		Refusals: p.api.Refusals, Pods: p.api.Informers().Core().V1().Pods().Lister(), Log: p.log,
	}))
	return nil
}

// components are the parts of this peer that /healthz asks after. A part that ends
// takes the process down with it; these are the ones that can be unwell and live on.
func (p *Peer) components() []apiserver.Component {
	return []apiserver.Component{
		{Name: "quorum", Check: func(r *http.Request) error {
			ctx, cancel := context.WithTimeout(r.Context(), time.Second)
			defer cancel()
			return p.store.Sync(ctx)
		}},
		{Name: "podman", Check: func(*http.Request) error { return p.agent.Engine() }},
		{Name: "pod-network", Check: func(*http.Request) error {
			select {
			case <-p.network.Ready():
				return nil
			default:
				return errors.New("the pod network is not set up yet")
			}
		}},
	}
}

// composeShared makes what keeps the keys of Secrets, the CAs and the leases between the peers.
func (p *Peer) composeShared() error {
	p.secretsKeys = keyexchange.New(keyexchange.Config{
		Self: p.id.Name(), Ring: p.keys, Store: p.store, Records: p.registry, Gossip: p.members, Remote: p.remote, Log: p.log,
	})
	p.authorities = authorities.New(authorities.Config{
		Identity: p.id, Store: p.store, Records: p.registry, Gossip: p.members, Remote: p.remote,
		Retire: cluster.NewTokens(p.store, p.id.Pin).RevokeOutdated, APIPort: p.cfg.Ports.API, Log: p.log,
	})
	p.authorities.OnChange(p.members.Changed) // this peer's record says which it has
	p.authorities.OnChange(p.api.RenewFrontProxy)
	p.leases = lease.NewBroker(lease.BrokerConfig{
		Self: p.id.Name(), Raft: p.store, Remote: p.remote, Contacts: p.contacts, Restarts: &lease.Restarts{Store: p.store},
		Ready: p.api.Ready,
	})
	client, err := corev1client.NewForConfig(configFor(p.api, "ingress"))
	if err != nil {
		return err
	}
	p.certs = certificates.New(certificates.Config{
		Identity: p.id, CA: p.lanCA, Zone: p.cfg.DNS.LAN.Zone, Secrets: client.Secrets(metav1.NamespaceSystem),
		Store: p.store, Records: p.registry.Peers, Leader: p.store.Leader, Site: p.site.Reserved,
	})
	p.sources, err = newSupervisor(p)
	return err
}

// checkSettings returns an error for a ConfigMap that Rookery itself reads, and could not use.
func checkSettings(namespace, name string, data map[string]string) error {
	return errors.Join(alert.Check(namespace, name, data), trust.Check(namespace, name, data))
}
