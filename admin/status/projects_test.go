package status

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestAnUnfinishedProjectIsNamedAsComposeNamesIt(t *testing.T) {
	all := Objects{UnfinishedProjects: []types.NamespacedName{{Namespace: "my-app", Name: "my_app"}}}.Problems()
	if len(all) != 1 {
		t.Fatalf("%+v", all)
	}
	p := all[0]
	if p.ID != "project/my-app/my_app/unfinished" || p.Object != (adminwire.Object{Kind: "Project", Namespace: "my-app", Name: "my_app"}) ||
		!strings.Contains(p.Do, "`rookery compose -p my_app down`") {
		t.Errorf("%+v", p)
	}
	if p.Early != adminwire.Hidden {
		t.Error("an `up` that is under way is a problem")
	}
}
