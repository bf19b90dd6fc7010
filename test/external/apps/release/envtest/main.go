// Uses controller-runtime's envtest as the test suite of an operator does. KUBEBUILDER_ASSETS and TEST_ASSET_ETCD select the programs.
package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func main() {
	etcd := &envtest.Etcd{Err: os.Stderr}
	environment := &envtest.Environment{ControlPlane: envtest.ControlPlane{Etcd: etcd}}
	// The network of the test has no default route, from which the API server would take its address.
	environment.ControlPlane.GetAPIServer().Configure().Set("advertise-address", "127.0.0.2").Set("endpoint-reconciler-type", "none")
	config := must(environment.Start())
	defer func() {
		check(environment.Stop())
		_, err := http.Get(etcd.URL.String() + "/health")
		fmt.Println("stopped", err != nil)
	}()

	metrics := must(io.ReadAll(must(http.Get(etcd.URL.String() + "/metrics")).Body))
	fmt.Println("synod", strings.Contains(string(metrics), "synod_build_info"))

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	api := must(client.NewWithWatch(config, client.Options{}))
	check(api.Create(ctx, &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: "suite"}}))
	watch := must(api.Watch(ctx, &core.ConfigMapList{}, client.InNamespace("suite")))
	defer watch.Stop()

	object := &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Namespace: "suite", Name: "settings"}}
	check(api.Create(ctx, object))
	stale := object.DeepCopy()
	object.Data = map[string]string{"color": "red"}
	check(api.Update(ctx, object))
	fmt.Println("conflict", errors.IsConflict(api.Update(ctx, stale)))
	check(api.Delete(ctx, object))
	for range 3 {
		fmt.Println((<-watch.ResultChan()).Type)
	}
}
