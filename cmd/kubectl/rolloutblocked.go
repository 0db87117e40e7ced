package main

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/polymorphichelpers"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// blockedViewer has status fail for an update that was taken back for lack of a checkpoint. kubectl would report the
// return of the old template as a success.
func blockedViewer(stock polymorphichelpers.StatusViewerFunc,
	config genericclioptions.RESTClientGetter) polymorphichelpers.StatusViewerFunc {
	return func(mapping *meta.RESTMapping) (polymorphichelpers.StatusViewer, error) {
		inner, err1 := stock(mapping)
		api, err2 := util.NewFactory(config).KubernetesClientSet()
		objects, err3 := util.NewFactory(config).DynamicClient()
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, err
		}
		return checkpointViewer{inner, checkpoint.ClientOf(api, objects)}, nil
	}
}

type checkpointViewer struct {
	polymorphichelpers.StatusViewer
	checkpoints *checkpoint.Client
}

func (v checkpointViewer) Status(obj runtime.Unstructured, revision int64) (string, bool, error) {
	said, done, err := v.StatusViewer.Status(obj, revision)
	w := &unstructured.Unstructured{Object: obj.UnstructuredContent()}
	if !done || err != nil || checkpoint.OptedOut(w) {
		return said, done, err
	}
	all, err := v.checkpoints.List(context.Background(), w.GetNamespace())
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
		return "", false, fmt.Errorf("list Checkpoints: %w", err)
	}
	if cp := checkpoint.Last(all, w.GetKind(), w.GetName()); cp != nil && cp.Blocks() && cp.Spec.By == "" {
		return "", false, fmt.Errorf("%s is back at its old version, since its volumes could not be snapshotted: %s\n"+
			"Correct that and update it again, or annotate it with %s=off first",
			w.GetName(), printable.Line(cp.Status.Message), checkpoint.OptOutAnnotation)
	}
	return said, true, nil
}
