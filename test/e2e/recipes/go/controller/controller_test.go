// An envtest suite as operators have them: a custom resource, a manager that is elected, and a
// controller that owns a ConfigMap.
package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	extensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const patience = 3 * time.Minute

var name = client.ObjectKey{Namespace: "default", Name: "door"}

func paint() *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	object.SetAPIVersion("example.com/v1")
	object.SetKind("Paint")
	object.SetNamespace(name.Namespace)
	object.SetName(name.Name)
	return object
}

func definition() *extensions.CustomResourceDefinition {
	schema := &extensions.JSONSchemaProps{Type: "object", XPreserveUnknownFields: new(true)}
	return &extensions.CustomResourceDefinition{
		ObjectMeta: metav1.ObjectMeta{Name: "paints.example.com"},
		Spec: extensions.CustomResourceDefinitionSpec{
			Group: "example.com",
			Scope: extensions.NamespaceScoped,
			Names: extensions.CustomResourceDefinitionNames{Kind: "Paint", Plural: "paints"},
			Versions: []extensions.CustomResourceDefinitionVersion{{
				Name: "v1", Served: true, Storage: true,
				Schema: &extensions.CustomResourceValidation{OpenAPIV3Schema: schema},
			}},
		},
	}
}

func configMap() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name}}
}

func copyColor(api client.Client) reconcile.Func {
	return func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		owner, copied := paint(), configMap()
		if err := api.Get(ctx, request.NamespacedName, owner); err != nil {
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
		_, err := ctrl.CreateOrUpdate(ctx, api, copied, func() error {
			copied.Data = map[string]string{"color": owner.Object["color"].(string)}
			return ctrl.SetControllerReference(owner, copied, api.Scheme())
		})
		return ctrl.Result{}, err
	}
}

func TestController(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctrl.SetLogger(logr.Discard())
	var etcdLog strings.Builder
	environment := &envtest.Environment{
		CRDs:                     []*extensions.CustomResourceDefinition{definition()},
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: patience},
		ControlPlane:             envtest.ControlPlane{Etcd: &envtest.Etcd{Err: &etcdLog}},
		ControlPlaneStartTimeout: patience,
		ControlPlaneStopTimeout:  patience,
		UseExistingCluster:       new(false),
	}
	// The machine may have no other address, and this one cannot be the endpoint of a Service.
	environment.ControlPlane.GetAPIServer().Configure().
		Set("advertise-address", "127.0.0.1").Set("endpoint-reconciler-type", "none")
	config, err := environment.Start()
	must(err)
	defer func() {
		must(environment.Stop())
		if !strings.Contains(etcdLog.String(), "closed etcd server") {
			t.Errorf("etcd did not stop in order: %s", etcdLog.String())
		}
	}()

	manager, err := ctrl.NewManager(config, ctrl.Options{
		Metrics:                 metrics.Options{BindAddress: "0"},
		LeaderElection:          true,
		LeaderElectionID:        "paint",
		LeaderElectionNamespace: name.Namespace,
		LeaseDuration:           new(2 * patience),
		RenewDeadline:           new(patience),
	})
	must(err)
	must(ctrl.NewControllerManagedBy(manager).
		For(paint()).Owns(&corev1.ConfigMap{}).Complete(copyColor(manager.GetClient())))
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- manager.Start(ctx) }()
	defer func() { stop(); must(<-stopped) }()

	api, err := client.New(config, client.Options{})
	must(err)
	untilCopied := func(color string) {
		t.Helper()
		isCopied := func(ctx context.Context) (bool, error) {
			copied := configMap()
			err := api.Get(ctx, name, copied)
			return copied.Data["color"] == color, client.IgnoreNotFound(err)
		}
		must(wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, patience, true, isCopied))
	}

	object := paint()
	object.Object["color"] = "green"
	must(api.Create(ctx, object))
	untilCopied("green")
	stale := object.DeepCopy()
	object.Object["color"] = "blue"
	must(api.Update(ctx, object))
	untilCopied("blue")
	if err := api.Update(ctx, stale); !errors.IsConflict(err) {
		t.Fatalf("a stale update gave %v", err)
	}
	must(api.Delete(ctx, configMap()))
	untilCopied("blue")
}
