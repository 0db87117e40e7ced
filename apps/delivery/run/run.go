// Package run is one run of the program that follows a Source: it gives apps/delivery/pipeline the real origin, cluster and
// checkpoints.
package run

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/pipeline"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// Once works on the job's Source until it rests, or has had its turn. What fails for the Source is in its status; an
// error means that the cluster could not be read or told.
func Once(ctx context.Context, job delivery.Job, log *slog.Logger) (delivery.Result, error) {
	config, err := clientcmd.RESTConfigFromKubeConfig(job.Kubeconfig)
	if err != nil {
		return delivery.Result{}, fmt.Errorf("read kubeconfig: %w", err)
	}
	config.QPS, config.WarningHandler = -1, rest.NoWarnings{}
	sources, err := client.New(config)
	if err != nil {
		return delivery.Result{}, err
	}
	source, err := sources.Get(ctx, job.Namespace, job.Name)
	if apierrors.IsNotFound(err) {
		return delivery.Result{Again: delivery.DefaultInterval}, nil
	} else if err != nil {
		return delivery.Result{}, fmt.Errorf("read Source: %w", err)
	}
	scratch, err := os.MkdirTemp("", "revisions-")
	if err != nil {
		return delivery.Result{}, err
	}
	defer os.RemoveAll(scratch)
	site, err := newSite(ctx, &files{sources: sources, source: source, job: job, scratch: scratch}, config, log)
	if err != nil {
		return delivery.Result{}, err
	}

	var memo pipeline.Memo
	if json.Unmarshal(job.Memo, &memo) != nil { // there is none
		memo = pipeline.Memo{}
	}
	again, err := pipeline.Run(ctx, site, source, &memo, log)
	if err != nil && !apierrors.IsConflict(err) { // else the Source was edited: the next run reads it anew
		return delivery.Result{}, err
	}
	text, err := json.Marshal(memo)
	return delivery.Result{Again: again, Memo: text}, err
}

func newSite(ctx context.Context, f *files, own *rest.Config, log *slog.Logger) (pipeline.Site, error) {
	applier, err := f.sources.Applier(ctx, f.source, log)
	if err != nil {
		return pipeline.Site{}, err
	}
	checkpoints, err := checkpoint.NewClient(f.sources.As(f.source))
	if err != nil {
		return pipeline.Site{}, err
	}
	api, err := kubernetes.NewForConfig(f.sources.As(f.source))
	if err != nil {
		return pipeline.Site{}, err
	}
	return pipeline.Site{
		Revisions: f,
		Cluster:   &cluster{Applier: applier, files: f, own: own},
		Data:      data{checkpoints, api, f.source},
		Save:      f.sources.SaveStatus,
		Edited: func(ctx context.Context, source *delivery.Source) bool {
			latest, err := f.sources.Get(ctx, source.Namespace, source.Name)
			return err != nil || latest.ResourceVersion != source.ResourceVersion
		},
	}, nil
}
