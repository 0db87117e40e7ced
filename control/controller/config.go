package controller

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/rest"
	"k8s.io/kubernetes/pkg/serviceaccount"

	"github.com/rundigitalplatform/rookery/control/checkpoint/reconcile"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Liveness is what gossip says of a peer. One that is unfit for its work is Dead.
type Liveness uint8

const (
	// Unknown is a peer that has not been heard of since this process started. It
	// counts as dead once a term is older than [Config.Settle].
	Unknown Liveness = iota
	Alive
	Dead
)

// Member is a peer that has a record in the cluster.
type Member struct {
	Liveness Liveness
	// Addresses are where it serves the API, one of each IP family at most, that of the
	// cluster's first family before the other; none if it does not (or not known).
	Addresses []netip.AddrPort
	Witness   bool // votes, and runs no pods: it has no Node
	Replica   bool // does not vote
	// Unfit is why it counts as Dead although it gossips. Yielding: it lets its lease expire for that.
	Unfit    string
	Yielding bool
	// Recovering: it was unfit a moment ago, or cannot write its disk. It keeps its pods, and gets no new ones.
	Recovering bool
	// Restarting: it is not Alive only because its daemon restarts, as it has announced. Its pods run on.
	Restarting bool
	// Off says that it is switched off on purpose, so its copies of volumes are not waited for.
	Off bool
	// Awaited is for how much longer its volumes wait for it after an outage of the site; 0: they do not.
	// Stale says that the status of its pods may be from before that outage.
	Awaited time.Duration
	Stale   bool
}

// Members is who belongs to the cluster and who of them lives.
type Members interface {
	// Snapshot has every peer with a record, by name, this one included. A peer's Node of no
	// such name is deleted. Empty means that it is not known yet.
	Snapshot() map[string]Member
	// Subscribe returns a channel that gets a value when Snapshot may have
	// changed; several changes may be one value. cancel ends it.
	Subscribe() (wake <-chan struct{}, cancel func())
}

// GatewayClass is one of the Gateway API, with the name of the controller that serves its Gateways.
type GatewayClass struct{ Name, Controller string }

// Kinds tells which kinds have objects, for far less than a watch of one costs. The API server has it.
type Kinds interface {
	// DiscoveryVersion stays the same for as long as the same kinds are served; "": it cannot be told.
	DiscoveryVersion() string
	// AwaitObject blocks until there is an object of an API group that is defined, or ctx ends.
	AwaitObject(ctx context.Context, group string) error
	// Unused tells whether a kind is known to have no object.
	Unused(kind schema.GroupResource) bool
	// AwaitUse blocks while that is so, or until ctx ends.
	AwaitUse(ctx context.Context, kind schema.GroupResource) error
}

// Config is what the controllers need for one term.
type Config struct {
	// ClientConfig gives an in-process client for an identity. Each controller
	// acts as its own service account, with the rights that Kubernetes gives it. Required.
	ClientConfig func(user string, groups ...string) *rest.Config
	// Informers is the process's factory. The controllers share its caches and take
	// their event handlers with them when they end. Required.
	Informers informers.SharedInformerFactory
	// StartInformers starts what has been asked of Informers since, for as long as the
	// process lives. Required.
	StartInformers func()
	// Members is who lives. Required.
	Members Members
	// RootCA is the PEM bundle that pods verify the API with (ConfigMap kube-root-ca.crt). Required.
	RootCA []byte
	// CAFile and CAKeyFile are the cluster's CA, PEM, with which approved requests for
	// certificates are signed. They are read when the first request is there. Required.
	CAFile, CAKeyFile string
	// Tokens makes the tokens of Secrets for service accounts. Required. TokenSigned tells whether the API still accepts the key
	// that a token is signed with; nil: it does.
	Tokens      serviceaccount.TokenGenerator
	TokenSigned func(token string) bool
	// Settle is how long after the start of a term a peer of which nothing is known
	// is not yet taken for dead. Zero means 8 s: gossip has met everybody by then, and machines that got
	// their power together have booted.
	Settle time.Duration
	// Autoscale is how often each HorizontalPodAutoscaler is looked at. Zero means 15 s, as upstream.
	Autoscale time.Duration
	// RebalanceAfter is how long a node is steady before it gets its share of the pods. Zero: pods move only when asked.
	RebalanceAfter time.Duration
	// Leases are of pods that must not run twice. nil: such a pod waits for a peer that is gone.
	Leases Leases
	// Copies are of replicated volumes. nil: such a volume waits for a peer that is gone.
	Copies Copies
	// Captures take and find the snapshots of Checkpoints. nil: these are left alone.
	Captures reconcile.Peers
	// Kept asks the peers for their kept data. nil: a claim that an update has deleted is empty after an undo.
	Kept func(context.Context) (inventory.KeptData, error)
	// Operations store and execute drains, rebalancing and undos. nil: their controllers take the steps, without locks.
	Operations executor.Operations
	// Answers are those that Ingresses gave while versions are tried, by NAMESPACE/NAME of the new ReplicaSet. It asks all
	// peers, and leaves out those that do not answer soon. nil: nobody counts them.
	Answers func(context.Context) map[string]rollout.Answers
	// FetchImages has a peer get the images of a pod, if possible that of its nodeName, and keep them for a workload. It
	// skips containers without an image. nil: no update waits for its images.
	FetchImages func(ctx context.Context, workload string, pod *corev1.Pod) error
	// DiskFault asks a peer why no container could start on its disks now. "": one could, or the peer does not say.
	// It may be nil.
	DiskFault func(ctx context.Context, peer string) string
	// Kinds is required.
	Kinds Kinds
	// Definitions are created, and kept up to date. It may be empty.
	Definitions []Definition
	// GatewayClass is made where there is none of any kind. The zero value: none is.
	GatewayClass GatewayClass
	// LoadBalancerAddresses are given to Services of type LoadBalancer. Empty: none gets one.
	LoadBalancerAddresses []AddressRange
	// SiteAddresses are those at which published ports answer, and ReservedAddresses those that no Service gets.
	// Members tells that they answer anew. nil: there are none.
	SiteAddresses, ReservedAddresses func() []netip.Addr
	// WithholdShares leaves the directories of claims on a NAS as they are: none is made, and none is deleted.
	WithholdShares bool
	// Logger is required.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.Settle == 0 {
		c.Settle = 8 * time.Second
	}
	if c.Autoscale == 0 {
		c.Autoscale = 15 * time.Second
	}
	return c
}

// Validate says what is missing.
func (c Config) Validate() error {
	switch {
	case c.ClientConfig == nil, c.Informers == nil, c.StartInformers == nil, c.Members == nil, c.Kinds == nil, c.Logger == nil:
		return errors.New("controller: ClientConfig, Informers, StartInformers, Members, Kinds and Logger are required")
	case c.CAFile == "", c.CAKeyFile == "":
		return errors.New("controller: CAFile and CAKeyFile are required to sign certificates")
	case c.Tokens == nil:
		return errors.New("controller: Tokens is required to make those of service accounts")
	case len(c.RootCA) == 0:
		return errors.New("controller: RootCA is empty, pods could not verify the API")
	}
	return nil
}
