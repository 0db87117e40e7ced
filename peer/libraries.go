package peer

import (
	"fmt"
	"log/slog"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/capabilities"
	"k8s.io/kubernetes/pkg/features"

	"github.com/rundigitalplatform/rookery/control/controller"
)

// SetUpLibraries sets what Kubernetes' packages keep for a whole process. It is called once, before [New].
func SetUpLibraries(log *slog.Logger) error {
	klog.SetSlogLogger(log.With("component", "kubernetes"))
	// A panic in one worker of a stock controller must not end a daemon that holds much more than that.
	utilruntime.ReallyCrash = false
	// As every distribution of Kubernetes: who may run privileged pods is said by the
	// labels of namespaces (PodSecurity).
	capabilities.Setup(true, 0)
	gates := controller.Features()
	gates[string(features.PodLogsQuerySplitStreams)] = true // `compose run` keeps a container's two streams apart
	if err := utilfeature.DefaultMutableFeatureGate.SetFromMap(gates); err != nil {
		return fmt.Errorf("set feature gates: %w", err)
	}
	return nil
}
