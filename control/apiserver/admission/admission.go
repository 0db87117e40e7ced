// Package admission is what a write passes between authorization and the registry: the
// plugins of kube-apiserver in its order, the four kinds of hooks that users register, and
// the plugins of our own. docs/design/admission.md says which are on and why.
package admission

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"

	"github.com/spf13/pflag"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/initializer"
	"k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle"
	mutatingpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/mutating"
	validatingpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/validating"
	"k8s.io/apiserver/pkg/admission/plugin/resourcequota"
	mutatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/mutating"
	validatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/validating"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	quota "k8s.io/apiserver/pkg/quota/v1"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/apiserver/pkg/util/webhook"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/component-base/compatibility"
	quotainstall "k8s.io/kubernetes/pkg/quota/v1/install"
	"k8s.io/kubernetes/plugin/pkg/admission/certificates/approval"
	"k8s.io/kubernetes/plugin/pkg/admission/certificates/ctbattest"
	"k8s.io/kubernetes/plugin/pkg/admission/certificates/signing"
	"k8s.io/kubernetes/plugin/pkg/admission/certificates/subjectrestriction"
	"k8s.io/kubernetes/plugin/pkg/admission/defaulttolerationseconds"
	"k8s.io/kubernetes/plugin/pkg/admission/limitranger"
	"k8s.io/kubernetes/plugin/pkg/admission/network/defaultingressclass"
	"k8s.io/kubernetes/plugin/pkg/admission/noderestriction"
	"k8s.io/kubernetes/plugin/pkg/admission/nodetaint"
	"k8s.io/kubernetes/plugin/pkg/admission/podresize"
	"k8s.io/kubernetes/plugin/pkg/admission/podtolerationrestriction"
	"k8s.io/kubernetes/plugin/pkg/admission/podtopologylabels"
	"k8s.io/kubernetes/plugin/pkg/admission/priority"
	"k8s.io/kubernetes/plugin/pkg/admission/runtimeclass"
	"k8s.io/kubernetes/plugin/pkg/admission/security/podsecurity"
	"k8s.io/kubernetes/plugin/pkg/admission/serviceaccount"
	"k8s.io/kubernetes/plugin/pkg/admission/storage/persistentvolume/resize"
	"k8s.io/kubernetes/plugin/pkg/admission/storage/storageclass/setdefault"
	"k8s.io/kubernetes/plugin/pkg/admission/storage/storageobjectinuseprotection"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Config is what the plugins are made from. All fields but StartInformers, IngressProblems and Quorum,
// which are functions, are used when the chain is made; all but IngressProblems are required.
type Config struct {
	// Client asks the API as one of its own components; Objects makes a client for kinds
	// that are known by name only.
	Client  kubernetes.Interface
	Objects func() (dynamic.Interface, error)
	// Informers are shared by all plugins. StartInformers starts those that were asked
	// for since it was called last.
	Informers      informers.SharedInformerFactory
	StartInformers func()
	Authorizer     authorizer.Authorizer
	// Store has what users register under Prefix ("/registry"). Quorum waits until it is
	// as new as the cluster's state, and returns an API error.
	Store  raftstore.Store
	Prefix string
	Quorum func(context.Context) error
	// Services finds the addresses of the Services that webhooks name.
	Services webhook.ServiceResolver
	// UnreachableSeconds is how long a pod tolerates a peer that is gone, where it does
	// not say so itself.
	UnreachableSeconds int64
	KubernetesVersion  string
	// IngressProblems says why an Ingress of this namespace with these annotations will not
	// be served. It may be nil.
	IngressProblems func(namespace string, annotations map[string]string) []string
	// UpdateProblem says why a Deployment with these annotations cannot be updated as they say. It may be nil.
	UpdateProblem func(annotations map[string]string) error
	// ValueProblem says what to write instead of an annotation's value that cannot be parsed. It may be nil.
	ValueProblem func(key, value string) error
	// ImagePins may be nil.
	ImagePins ImagePins
	// ClassProblem says why the claims of a StorageClass get no volume; who creates it is warned. It may be nil.
	ClassProblem func(*storagev1.StorageClass) error
	// AttributesProblem is the same for a VolumeAttributesClass.
	AttributesProblem func(*storagev1.VolumeAttributesClass) error
	// SettingsProblem says why a ConfigMap with this data cannot be used by Rookery itself; it is refused. It may be nil.
	SettingsProblem func(namespace, name string, data map[string]string) error
	// OwnKinds validate the custom resources that Rookery defines itself. It may be nil.
	OwnKinds Validators
	// Normalizers rewrite those resources first. It may be nil.
	Normalizers Normalizers
	// InProcess tells whether a request comes from this process, and on no user's behalf. nil: none does.
	InProcess func(context.Context) bool
	// Site may be zero.
	Site Site
	// Life ends goroutines and informers.
	Life context.Context
}

// New builds Kubernetes' own plugins in kube-apiserver's order, and ours where the stock
// ones would let through what harms here. Those that ask what users have registered
// sleep until there is something to ask.
func New(cfg Config) (admission.Interface, error) {
	ask := &hooks{Config: cfg}
	plugins := admission.NewPlugins()
	lifecycle.Register(plugins)
	limitranger.Register(plugins)
	serviceaccount.Register(plugins)
	noderestriction.Register(plugins)
	nodetaint.Register(plugins)
	podsecurity.Register(plugins)
	priority.Register(plugins)
	plugins.Register(defaulttolerationseconds.PluginName, func(io.Reader) (admission.Interface, error) {
		return newTolerations(cfg.UnreachableSeconds)
	})
	registerTolerations(plugins)
	approval.Register(plugins)
	signing.Register(plugins)
	ctbattest.Register(plugins)
	subjectrestriction.Register(plugins)
	setdefault.Register(plugins)
	storageobjectinuseprotection.Register(plugins)
	resize.Register(plugins)
	defaultingressclass.Register(plugins)
	podtopologylabels.Register(plugins)
	podresize.Register(plugins)
	resourcequota.Register(plugins)
	ask.register(plugins)
	for name, plugin := range ownPlugins(cfg) {
		plugins.Register(name, func(io.Reader) (admission.Interface, error) { return plugin, nil })
	}
	order := []string{ // kube-apiserver's; docs/design/admission.md has what is left out
		quantityRangeName,
		lifecycle.PluginName,
		limitranger.PluginName,
		serviceaccount.PluginName,
		noderestriction.PluginName,
		nodetaint.PluginName,
		podsecurity.PluginName,
		podOptionsName,
		imagePinsName,
		priority.PluginName,
		defaulttolerationseconds.PluginName,
		podtolerationrestriction.PluginName,
		setdefault.PluginName,
		storageobjectinuseprotection.PluginName,
		resize.PluginName,
		runtimeclass.PluginName,
		approval.PluginName,
		signing.PluginName,
		ctbattest.PluginName,
		subjectrestriction.PluginName,
		peerSubjectName,
		defaultingressclass.PluginName,
		ingressWarningsName,
		annotationWarningsName,
		storageWarningsName,
		mergeWarningsName,
		updateWayName,
		settingsName,
		ownKindsName,
		podtopologylabels.PluginName,
		podresize.PluginName,
		mutatingpolicy.PluginName,
		mutatingwebhook.PluginName,
		dataSourceName,
		projectRecordsName,
		holdersName,
		sizeLimitName,
		poolQuotaName,
		borrowedClaimsName,
		podSharesName,
		newSharesName,
		confinementName,
		validatingpolicy.PluginName,
		validatingwebhook.PluginName,
		resourcequota.PluginName,
	}

	quotas, err := quotainstall.NewQuotaConfigurationForAdmission(cfg.Informers, nil)
	if err != nil {
		return nil, fmt.Errorf("build quota evaluators: %w", err)
	}
	config, err := admission.ReadAdmissionConfiguration(nil, "", nil)
	if err != nil {
		return nil, fmt.Errorf("build admission configuration: %w", err)
	}
	tolerationFlags.Lock()
	defer tolerationFlags.Unlock()
	chain, err := plugins.NewFromPlugins(order, config, admission.PluginInitializers{
		initializer.New(cfg.Client, nil, cfg.Informers, cfg.Authorizer, utilfeature.DefaultFeatureGate, compatibility.NewEffectiveVersionFromString(cfg.KubernetesVersion, "", ""), cfg.Life.Done(), nil),
		quotaInitializer{quotas},
	}, admission.DecoratorFunc(allowTimeZone))
	if err != nil {
		return nil, fmt.Errorf("build admission plugins: %w", err)
	}
	return chain, nil
}

// ownPlugins are those that Kubernetes does not have, by name.
func ownPlugins(cfg Config) map[string]admission.Interface {
	creates := func() *admission.Handler { return admission.NewHandler(admission.Create) }
	writes := func() *admission.Handler { return admission.NewHandler(admission.Create, admission.Update) }
	return map[string]admission.Interface{
		annotationWarningsName: annotationWarnings{writes(), cfg.ValueProblem},
		borrowedClaimsName:     borrowedClaims{creates(), cfg.Client},
		confinementName:        newConfineUsers(cfg),
		holdersName:            newHolders(cfg),
		imagePinsName:          &imagePins{creates(), cfg.ImagePins},
		ingressWarningsName:    &ingressWarnings{Handler: writes(), problems: cfg.IngressProblems},
		mergeWarningsName:      mergeWarnings{admission.NewHandler(admission.Update)},
		newSharesName:          newShares{writes(), cfg.Client, cfg.Authorizer},
		ownKindsName:           &ownKinds{writes(), cfg.OwnKinds, cfg.Normalizers},
		peerSubjectName:        peerSubject{creates()},
		podOptionsName:         podOptions{writes(), cachedNamespaces(cfg)},
		podSharesName:          podShares{creates(), cfg.Client},
		projectRecordsName:     projectRecords{writes(), cfg},
		quantityRangeName:      quantityRange{writes()},
		settingsName:           &settings{writes(), cfg.SettingsProblem},
		sizeLimitName:          sizeLimit{writes(), cfg.Client},
		dataSourceName:         dataSource{writes()},
		poolQuotaName:          poolQuota{writes(), cfg.Client},
		storageWarningsName:    storageWarnings{writes(), cfg.ClassProblem, cfg.AttributesProblem},
		updateWayName:          &updateWay{writes(), cfg.UpdateProblem},
	}
}

// tolerationFlags is held from [newTolerations] until its plugin is initialized: those flags are global to a process.
var tolerationFlags sync.Mutex

// newTolerations is the stock plugin with our seconds for a peer that is gone. One that
// is there but not ready, as while its Podman is restarted, still runs its pods:
// upstream's 300 seconds. The plugin's defaults live in flag variables.
func newTolerations(seconds int64) (admission.Interface, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	defaulttolerationseconds.RegisterFlags(flags)
	if err := flags.Set("default-unreachable-toleration-seconds", strconv.FormatInt(seconds, 10)); err != nil {
		return nil, fmt.Errorf("set default toleration seconds: %w", err)
	}
	return defaulttolerationseconds.NewDefaultTolerationSeconds(), nil
}

// quotaInitializer hands the evaluators to the quota plugin.
type quotaInitializer struct{ quota.Configuration }

func (q quotaInitializer) Initialize(p admission.Interface) {
	if w, ok := p.(initializer.WantsQuotaConfiguration); ok {
		w.SetQuotaConfiguration(q.Configuration)
	}
}
