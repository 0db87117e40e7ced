package main

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/polymorphichelpers"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

const undoHelp = `

 During a canary or blue/green update, and after a version was taken back, undo goes to the stable version, which gets all ` +
	`new connections at once. Going back takes no steps. "rollout abort" leaves the template as it is.`

// stableRollbacker has undo go to the stable version of an update, which need not be the revision before.
func stableRollbacker(stock polymorphichelpers.RollbackerFunc) polymorphichelpers.RollbackerFunc {
	return func(getter genericclioptions.RESTClientGetter, mapping *meta.RESTMapping) (polymorphichelpers.Rollbacker, error) {
		inner, err := stock(getter, mapping)
		if err != nil {
			return nil, err
		}
		api, err := util.NewFactory(getter).KubernetesClientSet()
		return rollbacker{inner, api}, err
	}
}

type rollbacker struct {
	polymorphichelpers.Rollbacker
	api kubernetes.Interface
}

func (r rollbacker) Rollback(obj runtime.Object, annotations map[string]string, revision int64, dryRun util.DryRunStrategy) (string, error) {
	d, ok := obj.(*appsv1.Deployment)
	if !ok || revision != 0 || d.Spec.Paused { // which kubectl refuses
		return r.Rollbacker.Rollback(obj, annotations, revision, dryRun)
	}
	ctx, client := context.Background(), steer.Client{API: r.api, Manager: fieldManager, DryRun: steerDryRun(dryRun)}
	revision, err := client.TakeBack(ctx, d.Namespace, d.Name)
	if err != nil {
		return "", err
	}
	return r.Rollbacker.Rollback(obj, annotations, revision, dryRun)
}

// undoneViewer has status say why a version was taken back. kubectl would call that an exceeded deadline.
func undoneViewer(stock polymorphichelpers.StatusViewerFunc) polymorphichelpers.StatusViewerFunc {
	return func(mapping *meta.RESTMapping) (polymorphichelpers.StatusViewer, error) {
		inner, err := stock(mapping)
		if _, ok := inner.(*polymorphichelpers.DeploymentStatusViewer); !ok {
			return inner, err
		}
		return viewer{inner}, nil
	}
}

type viewer struct {
	polymorphichelpers.StatusViewer
}

func (v viewer) Status(obj runtime.Unstructured, revision int64) (string, bool, error) {
	said, done, err := v.StatusViewer.Status(obj, revision)
	d := &appsv1.Deployment{}
	if err == nil || runtime.DefaultUnstructuredConverter.FromUnstructured(obj.UnstructuredContent(), d) != nil {
		return said, done, err
	}
	if why := rollout.TakenBack(d.Status); why != "" && d.Status.ObservedGeneration >= d.Generation {
		return "", false, fmt.Errorf("deployment %q: %s\n`rollout retry` tries it again, `rollout undo` restores the template of the stable version",
			d.Name, printers.EscapeTerminal(why))
	}
	return said, done, err
}
