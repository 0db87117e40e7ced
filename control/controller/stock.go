package controller

import (
	"context"
	"fmt"
	"time"

	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/certificates/rootcacertpublisher"
	"k8s.io/kubernetes/pkg/controller/clusterroleaggregation"
	"k8s.io/kubernetes/pkg/controller/cronjob"
	"k8s.io/kubernetes/pkg/controller/daemon"
	"k8s.io/kubernetes/pkg/controller/endpointslice"
	"k8s.io/kubernetes/pkg/controller/job"
	"k8s.io/kubernetes/pkg/controller/replicaset"
	"k8s.io/kubernetes/pkg/controller/replication"
	"k8s.io/kubernetes/pkg/controller/serviceaccount"
	"k8s.io/kubernetes/pkg/controller/statefulset"
	"k8s.io/kubernetes/pkg/controller/tainteviction"
	"k8s.io/kubernetes/pkg/controller/ttlafterfinished"

	"github.com/rundigitalplatform/rookery/control/controller/updatehold"
)

const (
	// workers of each controller; upstream's 5 to 20 are for thousands of objects.
	workers = 2
	// endpointsPerSlice is upstream's default.
	endpointsPerSlice = 100
	// endpointBatch gathers the changes of a Service's pods into one write. Traffic
	// leaves dead peers by gossip, so this delays only additions.
	endpointBatch = 50 * time.Millisecond
)

// stock are Kubernetes' own controllers. Each is made as
// cmd/kube-controller-manager/app of the same version makes it, with the name
// that bootstrap RBAC knows. Not here: pod garbage collection, whose package
// links the kubelet (see podgc.go), and what our API does not serve.
func stock() []controller {
	return []controller{
		{name: "deployment", user: "deployment-controller", run: runDeployment},
		{name: "replicaset", user: "replicaset-controller", run: runReplicaSet},
		{name: "daemonset", user: "daemon-set-controller", run: runDaemonSet, rare: rare(daemonSetsOf)},
		{name: "statefulset", user: "statefulset-controller", run: runStatefulSet, rare: rare(statefulSetsOf)},
		{name: "job", user: "job-controller", run: runJob},
		{name: "cronjob", user: "cronjob-controller", run: runCronJob, rare: rare(cronJobsOf)},
		{name: "ttl-after-finished", user: "ttl-after-finished-controller", run: runTTLAfterFinished, rare: rare(jobsOf)},
		{name: "endpointslice", user: "endpointslice-controller", run: runEndpointSlice},
		{name: "namespace", user: "namespace-controller", run: runNamespace},
		{name: "garbage-collector", user: "generic-garbage-collector", run: runGarbageCollector},
		{name: "serviceaccount", user: "service-account-controller", run: runServiceAccount},
		{name: "root-ca", user: "root-ca-cert-publisher", run: runRootCA},
		{name: "clusterrole-aggregation", user: "clusterrole-aggregation-controller", run: runRoleAggregation},
		{name: "taint-eviction", user: "node-controller", run: runTaintEviction},
		{name: "endpoints", user: "endpoint-controller", run: runEndpoints},
		{name: "endpointslice-mirroring", user: "endpointslicemirroring-controller", run: runMirroring, rare: rare(endpointsOf), counts: isWrittenByHand},
		{name: "replicationcontroller", user: "replication-controller", run: runReplicationController, rare: rare(replicationControllersOf)},
		{name: "disruption", user: "disruption-controller", run: runDisruption, rare: rare(budgetsOf)},
		{name: "resourcequota", user: "resourcequota-controller", run: runResourceQuota, rare: rare(quotasOf)},
		{name: "policy-status", user: "validatingadmissionpolicy-status-controller", run: runPolicyStatus, rare: rare(policiesOf)},
		{name: "horizontalpodautoscaler", user: "horizontal-pod-autoscaler", run: runAutoscaler, rare: rare(autoscalersOf)},
		{name: "certificate", user: "certificate-controller", run: runCertificates, rare: rare(certificateRequestsOf)},
		{name: "pod-certificate-cleaner", user: "podcertificaterequestcleaner", run: runPodRequestCleaner, rare: rare(podRequestsOf)},
		{name: "trust-bundle", user: "kube-apiserver-serving-clustertrustbundle-publisher", run: runTrustBundle},
		{name: "serviceaccount-token", user: "tokens-controller", run: runAccountTokens},
	}
}

// runWorkers starts the informers that a stock controller has asked for, and runs it until ctx ends.
func (e *env) runWorkers(ctx context.Context, run func(context.Context, int), workers int) error {
	e.Start(ctx.Done())
	run(ctx, workers)
	return nil
}

func runDaemonSet(ctx context.Context, e *env) error {
	cfg, err := e.holdConfig("daemon-set-controller")
	if err != nil {
		return err
	}
	numbered, err := withNumbers(e, withGates(e, e.client))
	if err != nil {
		return err
	}
	holder, sets, client := updatehold.DaemonSets(cfg, numbered)
	c, err := daemon.NewDaemonSetsController(ctx, sets, e.Apps().V1().ControllerRevisions(), e.Core().V1().Pods(),
		e.Core().V1().Nodes(), client, flowcontrol.NewBackOff(time.Second, 15*time.Minute))
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runHolding(ctx, holder, c.Run)
}

func runStatefulSet(ctx context.Context, e *env) error {
	cfg, err := e.holdConfig("statefulset-controller")
	if err != nil {
		return err
	}
	holder, sets := updatehold.StatefulSets(cfg)
	c := statefulset.NewStatefulSetController(ctx, e.Core().V1().Pods(), sets, e.Core().V1().PersistentVolumeClaims(),
		e.Apps().V1().ControllerRevisions(), withGates(e, armingStatefulSets(e)))
	return e.runHolding(ctx, holder, c.Run)
}

func runJob(ctx context.Context, e *env) error {
	numbered, err := withNumbers(e, withGates(e, e.client))
	if err != nil {
		return err
	}
	// Workloads and pod groups are for gang scheduling, which is off.
	c, err := job.NewController(ctx, numbered, e.Core().V1().Pods(), rerunSource{e.Batch().V1().Jobs()}, nil, nil)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, workers)
}

func runCronJob(ctx context.Context, e *env) error {
	c, err := cronjob.NewControllerV2(ctx, e.Batch().V1().Jobs(), e.Batch().V1().CronJobs(), e.client)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, workers)
}

func runTTLAfterFinished(ctx context.Context, e *env) error {
	c := ttlafterfinished.New(ctx, e.Batch().V1().Jobs(), e.client)
	return e.runWorkers(ctx, c.Run, 1)
}

func runEndpointSlice(ctx context.Context, e *env) error {
	c := endpointslice.NewController(ctx, e.Core().V1().Pods(), e.Core().V1().Services(), e.Core().V1().Nodes(), e.Discovery().V1().EndpointSlices(),
		endpointsPerSlice, seenSlices{e.client, e.Discovery().V1().EndpointSlices().Lister()}, endpointBatch)
	return e.runWorkers(ctx, c.Run, workers)
}

func runServiceAccount(ctx context.Context, e *env) error {
	c, err := serviceaccount.NewServiceAccountsController(klog.FromContext(ctx), e.Core().V1().ServiceAccounts(), e.Core().V1().Namespaces(), e.client,
		serviceaccount.DefaultServiceAccountsControllerOptions())
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, 1)
}

func runRootCA(ctx context.Context, e *env) error {
	c, err := rootcacertpublisher.NewPublisher(e.Core().V1().ConfigMaps(), e.Core().V1().Namespaces(), e.client, e.cfg.RootCA)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, 1)
}

func runRoleAggregation(ctx context.Context, e *env) error {
	c := clusterroleaggregation.NewClusterRoleAggregation(e.Rbac().V1().ClusterRoles(), e.client.RbacV1())
	return e.runWorkers(ctx, c.Run, 1)
}

func runTaintEviction(ctx context.Context, e *env) error {
	// It looks pods up by node and, in upstream's process, relies on another controller for the index.
	if err := indexPodsByNode(e.Core().V1().Pods().Informer()); err != nil {
		return err
	}
	nodes := reachableNodes{e.Core().V1().Nodes(), e.Core().V1().Nodes().Lister()}
	c, err := tainteviction.New(ctx, e.client, e.Core().V1().Pods(), nodes, "taint-eviction-controller")
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	e.Start(ctx.Done())
	c.Run(ctx)
	return nil
}

func runReplicationController(ctx context.Context, e *env) error {
	c := replication.NewReplicationManager(ctx, e.Core().V1().Pods(), e.Core().V1().ReplicationControllers(), e.client, replicaset.BurstReplicas)
	return e.runWorkers(ctx, c.Run, workers)
}
