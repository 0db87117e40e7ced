package direct

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers/admissionregistration"
	"k8s.io/client-go/informers/apps"
	"k8s.io/client-go/informers/autoscaling"
	"k8s.io/client-go/informers/batch"
	"k8s.io/client-go/informers/certificates"
	"k8s.io/client-go/informers/coordination"
	"k8s.io/client-go/informers/core"
	"k8s.io/client-go/informers/discovery"
	"k8s.io/client-go/informers/events"
	"k8s.io/client-go/informers/flowcontrol"
	"k8s.io/client-go/informers/networking"
	"k8s.io/client-go/informers/node"
	"k8s.io/client-go/informers/policy"
	"k8s.io/client-go/informers/rbac"
	"k8s.io/client-go/informers/resource"
	"k8s.io/client-go/informers/scheduling"
	"k8s.io/client-go/informers/storage"
	"k8s.io/client-go/informers/storagemigration"
)

// The accessors of the served groups lead to [Factory.InformerFor], and not to that of the factory within.

const all = metav1.NamespaceAll

func (f *Factory) Apps() apps.Interface                 { return apps.New(f, all, nil) }
func (f *Factory) Autoscaling() autoscaling.Interface   { return autoscaling.New(f, all, nil) }
func (f *Factory) Batch() batch.Interface               { return batch.New(f, all, nil) }
func (f *Factory) Certificates() certificates.Interface { return certificates.New(f, all, nil) }
func (f *Factory) Coordination() coordination.Interface { return coordination.New(f, all, nil) }
func (f *Factory) Core() core.Interface                 { return core.New(f, all, nil) }
func (f *Factory) Discovery() discovery.Interface       { return discovery.New(f, all, nil) }
func (f *Factory) Events() events.Interface             { return events.New(f, all, nil) }
func (f *Factory) Flowcontrol() flowcontrol.Interface   { return flowcontrol.New(f, all, nil) }
func (f *Factory) Networking() networking.Interface     { return networking.New(f, all, nil) }
func (f *Factory) Node() node.Interface                 { return node.New(f, all, nil) }
func (f *Factory) Policy() policy.Interface             { return policy.New(f, all, nil) }
func (f *Factory) Rbac() rbac.Interface                 { return rbac.New(f, all, nil) }
func (f *Factory) Resource() resource.Interface         { return resource.New(f, all, nil) }
func (f *Factory) Scheduling() scheduling.Interface     { return scheduling.New(f, all, nil) }
func (f *Factory) Storage() storage.Interface           { return storage.New(f, all, nil) }
func (f *Factory) Admissionregistration() admissionregistration.Interface {
	return admissionregistration.New(f, all, nil)
}
func (f *Factory) Storagemigration() storagemigration.Interface {
	return storagemigration.New(f, all, nil)
}
