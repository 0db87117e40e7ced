package scheduler

import (
	"log/slog"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/scheduler/apis/config"
)

func TestSettingsSpreadEvenly(t *testing.T) {
	profiles, err := settings()
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, p := range profiles[0].PluginConfig {
		args, ok := p.Args.(*config.PodTopologySpreadArgs)
		if !ok {
			continue
		}
		found = true
		c := args.DefaultConstraints
		if args.DefaultingType != config.ListDefaulting || len(c) != 1 || c[0].MaxSkew != 1 || c[0].WhenUnsatisfiable != corev1.ScheduleAnyway {
			t.Errorf("got %+v", args)
		}
	}
	if !found {
		t.Error("the default profile has no arguments for PodTopologySpread")
	}
}

func TestRunNeedsItsConfig(t *testing.T) {
	if err := Run(t.Context(), Config{Logger: slog.New(slog.DiscardHandler)}); err == nil {
		t.Error("ran without a client")
	}
}
