package ingress

import (
	"context"
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// TakenHosts says, for a person, what an Ingress would be refused if it were created now, because other namespaces
// hold those hosts. It reads the ledger of hosts through the API, and changes nothing.
func TakenHosts(ctx context.Context, client kubernetes.Interface, ing *networkingv1.Ingress) (taken []string, err error) {
	list, err := client.NetworkingV1().IngressClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list IngressClasses: %w", err)
	}
	var classes []*networkingv1.IngressClass
	for i := range list.Items {
		classes = append(classes, &list.Items[i])
	}
	if !ours(ing, classes) {
		return nil, nil
	}
	holders, err := storedHolders(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, seen := range claimsOf([]*networkingv1.Ingress{ing}) {
		if seen.Host == hosts.Default && !hostless(ing) {
			continue // it has its default backend for its own hosts
		}
		if err := holders.Refused(seen.Claim); err != nil && !slices.Contains(taken, err.Error()) {
			taken = append(taken, err.Error())
		}
	}
	return taken, nil
}

// storedHolders are those of the cluster's ledger; nil, which grants everything, if there is none.
func storedHolders(ctx context.Context, client kubernetes.Interface) (*hosts.Holders, error) {
	stored, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, ledgerName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the ledger of hosts: %w", err)
	}
	namespaces, err := client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list namespaces: %w", err)
	}
	annotations := map[string]map[string]string{}
	for _, ns := range namespaces.Items {
		annotations[ns.Name] = ns.Annotations
	}
	ledger, _ := hosts.Parse(stored.Data[ledgerKey]) // the peers go by the lines that can be read, too
	return hosts.Site{}.With(stored.Data[siteKey]).Decide(ledger, func(holder, other string) bool {
		return holder == other || sharing.Allows(annotations[holder], other)
	}), nil
}
