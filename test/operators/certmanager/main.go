// Certmanager is cert-manager's controller, webhook and CA injector in one program; the name that it is called by
// says which. All the work is done by cert-manager's own packages. Only the main packages are ours, because upstream
// keeps its own in nested modules without releases, which a Go module proxy need not have.
//
// It takes the flags that cert-manager's Helm chart passes by default. Of the issuers it has SelfSigned and CA: the
// others bring the SDKs of several clouds.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/cert-manager/cert-manager/internal/webhook"
	cmapi "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	"github.com/cert-manager/cert-manager/pkg/controller/cainjector"
	"github.com/cert-manager/cert-manager/pkg/logs"
	"github.com/cert-manager/cert-manager/pkg/util"
	"github.com/cert-manager/cert-manager/pkg/webhook/options"
	"github.com/spf13/pflag"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	apiregistration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	ctrl "sigs.k8s.io/controller-runtime"
)

func main() {
	programs := map[string]func(context.Context) error{
		"controller": runController, "webhook": runWebhook, "cainjector": runInjector,
	}
	run, ok := programs[filepath.Base(os.Args[0])]
	if !ok {
		log.Fatalf("called as %s: name this program controller, webhook or cainjector", os.Args[0])
	}
	logs.InitLogs()
	ctrl.SetLogger(logs.Log)
	if err := run(logs.NewContext(ctrl.SetupSignalHandler(), logs.Log)); err != nil {
		log.Fatal(err)
	}
}

func runWebhook(ctx context.Context) error {
	config, err := options.NewWebhookConfiguration()
	if err != nil {
		return err
	}
	options.AddConfigFlags(pflag.CommandLine, config)
	pflag.Parse()
	server, err := webhook.NewCertManagerWebhookServer(logs.Log, *config)
	if err != nil {
		return err
	}
	return server.Run(ctx)
}

func runInjector(ctx context.Context) error {
	manager, err := newManager("cainjector", "")
	if err != nil {
		return err
	}
	err = cainjector.RegisterAllInjectors(ctx, manager, cainjector.SetupOptions{
		EnableCertificatesDataSource: true,
		EnabledReconcilersFor: map[string]bool{
			cainjector.MutatingWebhookConfigurationName:   true,
			cainjector.ValidatingWebhookConfigurationName: true,
			cainjector.APIServiceName:                     true,
			cainjector.CustomResourceDefinitionName:       true,
		},
	})
	if err != nil {
		return err
	}
	return manager.Start(ctx)
}

// newManager parses the flags. The manager competes for the component's Lease and, given an address, serves /livez.
func newManager(component, probes string) (ctrl.Manager, error) {
	pflag.Int("v", 0, "has no effect")
	namespace := pflag.String("leader-election-namespace", "kube-system", "where the Lease is")
	pflag.Parse()
	kinds := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(
		scheme.AddToScheme, cmapi.AddToScheme, apiextensions.AddToScheme, apiregistration.AddToScheme)
	if err := builder.AddToScheme(kinds); err != nil {
		return nil, err
	}
	config, err := ctrl.GetConfig()
	if err != nil {
		return nil, fmt.Errorf("find the API server: %w", err)
	}
	// The chart's Roles allow these names only.
	leases := map[string]string{
		"controller": "cert-manager-controller", "cainjector": "cert-manager-cainjector-leader-election",
	}
	return ctrl.NewManager(util.RestConfigWithUserAgent(config, component), ctrl.Options{
		Scheme:                  kinds,
		LeaderElection:          true,
		LeaderElectionNamespace: *namespace,
		LeaderElectionID:        leases[component],
		HealthProbeBindAddress:  probes,
		LivenessEndpointName:    "/livez",
	})
}
