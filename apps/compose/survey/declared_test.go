package survey

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/client-go/kubernetes/fake"
)

func TestDeclareChangesNoRunningService(t *testing.T) {
	api := fake.NewClientset()
	postgres := &Declared{Volumes: []string{"/data", "/kept/below"}, Ports: []int32{5432}}
	for _, step := range []struct {
		name, running, image string
		answer               *Declared
		want                 string // volumes, ports, number of warnings, pin
	}{
		{"it was started without", "db:1", "db:1", postgres, "[] [] 1"},
		{"not pulled yet", "db:1", "db:2", nil, "[] [] 0"},
		{"another image", "db:1", "db:2", postgres, "[/data] [5432] 0"},
		{"its peer is away", "db:2", "db:2", nil, "[/data] [5432] 0"},
		{"an update that fails early", "db:2", "db:3", &Declared{}, "[] [] 0"},
		{"its undo, with a moved tag", "db:2", "db:2", &Declared{}, "[/data] [5432] 0"},
		{"a new service", "", "db:4", postgres, "[/data] [5432] 0"},
		{"recorded without a pin", "db:4", "db:4", &Declared{Reference: "db:4@a"}, "[/data] [5432] 0"},
		{"started without a pin", "db:5", "db:5", &Declared{Reference: "db:5@a"}, "[] [] 0"},
		{"a pulled image", "db:5", "db:6", &Declared{Reference: "db:6@a"}, "[] [] 0 db:6@a"},
		{"the tag moves", "db:6@a", "db:6", &Declared{Reference: "db:6@b", Created: time.Now()}, "[] [] 0 db:6@a"},
		{"a pinned update fails early", "db:6@a", "db:7", &Declared{Reference: "db:7@c"}, "[] [] 0 db:7@c"},
		{"and is undone", "db:6@a", "db:6", &Declared{Reference: "db:6@b"}, "[] [] 0 db:6@a"},
		{"an old loaded image", "db:6@a", "db:6", &Declared{}, "[] [] 0 db:6@a"},
		{"a newer loaded image", "db:6@a", "db:6", &Declared{Created: time.Now()}, "[] [] 0"},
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
		image := s.Site.Images["db"]
		got := strings.TrimSpace(fmt.Sprintln(image.Volumes, image.Ports, len(s.Findings), image.Reference))
		if got != step.want || err != nil {
			t.Errorf("%s: got %s, want %s (%v, %v)", step.name, got, step.want, s.Findings, err)
		}
	}
}
