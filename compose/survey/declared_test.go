package survey

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/client-go/kubernetes/fake"
)

func TestDeclareChangesNoRunningService(t *testing.T) {
	api := fake.NewClientset()
	postgres := &Declared{Volumes: []string{"/data", "/kept/below"}, Ports: []int32{5432}}
	for _, step := range []struct {
		name, running, image string
		answer               *Declared
		want                 string // volumes, ports, number of warnings
	}{
		{"it was started without", "db:1", "db:1", postgres, "[] [] 1"},
		{"not pulled yet", "db:1", "db:2", nil, "[] [] 0"},
		{"another image", "db:1", "db:2", postgres, "[/data] [5432] 0"},
		{"its peer is away", "db:2", "db:2", nil, "[/data] [5432] 0"},
		{"an update that fails early", "db:2", "db:3", &Declared{}, "[] [] 0"},
		{"its undo, with a moved tag", "db:2", "db:2", &Declared{}, "[/data] [5432] 0"},
		{"a new service", "", "db:4", postgres, "[/data] [5432] 0"},
	} {
		db := types.ServiceConfig{Name: "db"}
		db.Image, db.Volumes = step.image, []types.ServiceVolumeConfig{{Type: types.VolumeTypeVolume, Target: "/kept"}}
		o := Options{Namespace: "app", Unasked: true}
		s, err := take(t.Context(), &types.Project{Name: "app", Services: types.Services{"db": db}}, o, api, nil)
		if err != nil {
			t.Fatal(err)
		}
		inspect := func(context.Context, []string) (*Declared, error) { return step.answer, nil }
		err = errors.Join(s.Declare(t.Context(), inspect, map[string]string{"db": step.running}), s.Save(t.Context()))
		if got := fmt.Sprint(s.Site.Images["db"].Volumes, s.Site.Images["db"].Ports, len(s.Findings)); got != step.want || err != nil {
			t.Errorf("%s: got %s, want %s (%v, %v)", step.name, got, step.want, s.Findings, err)
		}
	}
}
