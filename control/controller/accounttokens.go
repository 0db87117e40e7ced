package controller

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	accounts "k8s.io/kubernetes/pkg/controller/serviceaccount"
)

// runAccountTokens fills Secrets of type kubernetes.io/service-account-token, which
// people write by hand for programs outside the cluster. It begins with the first of them
// and watches no other Secret. It acts as kube-controller-manager, as upstream: no
// role is made for it alone.
func runAccountTokens(ctx context.Context, e *env) error {
	client, err := kubernetes.NewForConfig(e.cfg.ClientConfig("system:kube-controller-manager"))
	if err != nil {
		return fmt.Errorf("make client: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	own := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithTweakListOptions(func(o *metav1.ListOptions) {
		o.FieldSelector = "type=" + string(corev1.SecretTypeServiceAccountToken)
	}))
	defer func() { cancel(); own.Shutdown() }()

	there := make(chan struct{})
	seen := sync.OnceFunc(func() { close(there) })
	if _, err := own.Core().V1().Secrets().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: func(any) { seen() }}); err != nil {
		return fmt.Errorf("watch: %w", err)
	}
	own.Start(ctx.Done())
	select {
	case <-there:
	case <-ctx.Done():
		return ctx.Err()
	}
	own.WaitForCacheSync(ctx.Done())
	if e.cfg.TokenSigned != nil {
		if err := dropForeignTokens(ctx, client, own.Core().V1().Secrets().Lister(), e.cfg.TokenSigned); err != nil {
			return err
		}
	}
	c, err := accounts.NewTokensController(klog.FromContext(ctx), e.Core().V1().ServiceAccounts(), own.Core().V1().Secrets(), client,
		accounts.TokensControllerOptions{TokenGenerator: e.cfg.Tokens, RootCA: e.cfg.RootCA})
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, workers)
}

// dropForeignTokens takes out tokens of keys that the cluster does not have any more. The controller then
// puts new ones in their place.
func dropForeignTokens(ctx context.Context, client kubernetes.Interface, secrets listers.SecretLister, signed func(token string) bool) error {
	all, err := secrets.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list the Secrets of service accounts: %w", err)
	}
	for _, s := range all {
		token := s.Data[corev1.ServiceAccountTokenKey]
		if len(token) == 0 || signed(string(token)) {
			continue
		}
		s = s.DeepCopy()
		delete(s.Data, corev1.ServiceAccountTokenKey)
		_, err := client.CoreV1().Secrets(s.Namespace).Update(ctx, s, metav1.UpdateOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("take the old token out of the Secret %s/%s: %w", s.Namespace, s.Name, err)
		}
	}
	return nil
}
