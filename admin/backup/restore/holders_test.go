package restore

import (
	"context"
	"errors"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/sharing"
)

// savedWith is the backup of state with one more object.
func savedWith(t *testing.T, key, text string) *Contents {
	c := saved(t, true)
	value, err := yaml.YAMLToJSON([]byte(text))
	must(t, err)
	must(t, c.add(registryPrefix+key, value, Options{Namespace: "shop"}))
	return c
}

func TestPlanWarnsOfAddressesThatOthersHold(t *testing.T) {
	const (
		has     = `status: {loadBalancer: {ingress: [{ip: 10.0.0.9}]}}`
		any80   = `spec: {type: LoadBalancer, ports: [{port: 80}]}, ` + has
		named80 = `spec: {type: LoadBalancer, loadBalancerIP: 10.0.0.9, ports: [{port: 80}]}, ` + has
		named53 = `spec: {type: LoadBalancer, loadBalancerIP: 10.0.0.9, ports: [{port: 53}]}, ` + has
		extern  = `spec: {externalIPs: [10.0.0.9], ports: [{port: 25}]}`
		peers80 = `spec: {type: LoadBalancer, loadBalancerClass: rookery/peers, ports: [{port: 80}]}, ` + has
	)
	for _, tt := range []struct{ saved, annotations, holder, shareWith, want string }{
		{any80, "", any80, "*", "Service web: the address 10.0.0.9 belongs to Service blog/web now, so this one gets another"},
		{named80, "", named53, "", "gets no address; if their ports differ, " + sharing.Cure("blog", "shop")},
		{any80, `metallb.io/loadBalancerIPs: "10.0.0.9, fd00::9"`, any80, "", "gets no address"},
		{named80, "", named53, "shop", ""},
		{named80, "", named80, "shop", "with the same port 80"},
		{named53, "", any80, "shop", "set the same loadBalancerIP there"},
		{named80, "", extern, "", "gets no address"},
		{extern, "", any80, "", "will be refused"},
		{extern, "", any80, "shop", ""},
		{peers80, "", peers80, "shop", "80/tcp is published by Service blog/web now"},
		{peers80, "", any80, "", ""},
		{named80, "", strings.ReplaceAll(named80, ".9", ".8"), "", ""},
	} {
		holder := &v1.Service{}
		must(t, yaml.Unmarshal([]byte(`{metadata: {name: web, namespace: blog}, `+tt.holder+`}`), holder))
		blog := metav1.ObjectMeta{Name: "blog", Annotations: map[string]string{sharing.Annotation: tt.shareWith}}
		from := savedWith(t, "services/specs/shop/web", `{apiVersion: v1, kind: Service, `+
			`metadata: {name: web, namespace: shop, annotations: {`+tt.annotations+`}}, `+tt.saved+`}`)
		plan, err := newSite(t, holder, &v1.Namespace{ObjectMeta: blog}).Plan(t.Context(), from, Request{Namespace: "shop"})
		must(t, err)
		if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s beside %s: %q, want %q", tt.saved, tt.holder, got, tt.want)
		}
	}
}

func TestPlanWarnsOfHostsThatOthersHold(t *testing.T) {
	from := savedWith(t, "ingress/shop/web", `{apiVersion: networking.k8s.io/v1, kind: Ingress, `+
		`metadata: {name: web, namespace: shop}, spec: {rules: [{host: shop.example.com}]}}`)
	for _, tt := range []struct {
		claim string
		err   error
		want  string
	}{
		{"", nil, "Ingress web: shop.example.com is taken"},
		{"", errors.New("forbidden"), "Ingress web: cannot check whether another namespace has its hosts or addresses: forbidden"},
		{"data", nil, ""},
	} {
		s := newSite(t)
		s.TakenHosts = func(_ context.Context, ing *networkingv1.Ingress) ([]string, error) {
			if tt.err != nil {
				return nil, tt.err
			}
			return []string{ing.Spec.Rules[0].Host + " is taken"}, nil
		}
		plan, err := s.Plan(t.Context(), from, Request{Namespace: "shop", Claim: tt.claim})
		must(t, err)
		if got := strings.Join(plan.Warnings, "\n"); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}
