//go:build e2e

package deploy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
)

func TestChartPassesLint(t *testing.T) {
	t.Parallel()
	_, err := helm(t, customized+"\nimage: halley\npodMonitor: {enabled: true}", "lint", "--strict")
	must(t, err)
}

const guide = "../../docs/deploy.md"

// valuesOfTheGuide returns the manual's values for the balancer alone, and for a whole cluster.
func valuesOfTheGuide(t *testing.T) (all []string) {
	t.Helper()
	for _, rest := range strings.Split(read(t, guide)+read(t, "../../docs/reference/kubernetes.md"), "```yaml\nimage:")[1:] {
		values, _, _ := strings.Cut(rest, "```")
		all = append(all, "image:"+values)
	}
	if len(all) != 2 {
		t.Fatalf("the guide has %d files of values, want 2", len(all))
	}
	return all
}

func TestWhichPartsAreRendered(t *testing.T) {
	t.Parallel()
	const alone = "Deployment/halley-balancer PodDisruptionBudget/halley-balancer Service/halley Service/halley-gossip"
	documented := valuesOfTheGuide(t)
	for values, want := range map[string]string{
		documented[0]: alone,
		"comet: {replicas: 0, settings: {durable-channels: /a}}\nstore: {replicas: 3}": alone,
		documented[1]: "Deployment/halley-balancer Deployment/halley-comet PodDisruptionBudget/halley-balancer PodDisruptionBudget/halley-comet " +
			"PodDisruptionBudget/halley-store Service/halley Service/halley-gossip Service/halley-store " +
			"Service/halley-store-0 Service/halley-store-1 Service/halley-store-2 StatefulSet/halley-store",
	} {
		var got []string
		for _, o := range parse(t, render(t, values)) {
			got = append(got, o.Get("kind").Str+"/"+nameOf(o))
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s, with:\n%s", got, want, values)
		}
	}
}

// The address of a pod changes, and DNS may cache the old one.
func TestStoreNodesAreReachedByTheirServices(t *testing.T) {
	t.Parallel()
	all := parse(t, render(t, redundant))
	comets, stores := all.workloads().named(t, "halley-comet"), all.workloads().named(t, "halley-store")
	for _, node := range []string{"halley-store-0", "halley-store-1", "halley-store-2"} {
		spec := all.of("Service").named(t, node).Get("spec")
		if got, want := spec.Get(`[clusterIP,publishNotReadyAddresses,selector.@values,ports.#.port]`).Raw, `[true,["`+node+`"],[4222,6222]]`; got != want {
			t.Errorf("%s has %s, want %s", node, got, want)
		}
		if got := spec.Get(`selector.statefulset\.kubernetes\.io/pod-name`).Str; got != node {
			t.Errorf("%s selects %s, want the label that a StatefulSet gives its pod", node, spec.Get("selector").Raw)
		}
		if !strings.Contains(comets.Raw, "--store=nats://"+node+":4222") || !strings.Contains(stores.Raw, "--store-nodes="+node+"="+node+":6222") {
			t.Errorf("the comets or the store do not use the Service %s", node)
		}
	}
}

func TestNotesWarnOfServersThatCannotWork(t *testing.T) {
	t.Parallel()
	const listed = "balancer: {settings: {comets: ['dns://cometd:8080']}}\n"
	for values, want := range map[string]string{
		"":                              "",
		listed + "comet: {replicas: 0}": "",
		listed + "comet: {settings: {oort: ['http://cometd:8080/cometd'], rules-file: /rules.yaml}}": "",
		"comet: {replicas: 0}": "no client can connect",

		"balancer: {settings: {comets-file: /etc/comets}}\ncomet: {replicas: 0}": "",
	} {
		out, err := helm(t, values, "install", "halley", "--dry-run=client", "--set", "image=halley:test")
		must(t, err)
		if _, notes, _ := strings.Cut(out, "NOTES:"); !strings.Contains(notes, want) || strings.Contains(notes, "WARNING") != (want != "") {
			t.Errorf("%q: got the notes %s, want %q", values, notes, want)
		}
	}
}

func TestChartRefusesServersBesideUnlinkedComets(t *testing.T) {
	t.Parallel()
	const listed = "balancer: {settings: {comets: ['dns://cometd:8080']}}\n"
	for values, isRefused := range map[string]bool{
		listed:                             true,
		listed + "comet: {replicas: null}": true,

		"balancer: {settings: {comets-file: /etc/comets}}":                            true,
		"balancer: {settings: {comets: 'http://page backup,http://backup weight=2'}}": true,
		"balancer: {container: {env: [{name: HALLEY_COMETS, value: 'http://a'}]}}":    true,

		"balancer: {settings: {comets: ['http://page backup name=p', 'http://app weight=0']}}": false,
		"balancer: {settings: {comets: []}}":                                                   false,
		listed + "comet: {settings: {config: /comet.yaml}}":                                    false,
	} {
		_, err := helm(t, values, "template", "halley", "--set", "image=halley:test")
		if (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "set comet.replicas to 0")) {
			t.Errorf("%q: got %v, want a refusal: %v", values, err, isRefused)
		}
	}
}

func TestPodsAreConfinedAndHaveTimeToStop(t *testing.T) {
	t.Parallel()
	all := parse(t, render(t, customized+"\npodMonitor: {enabled: true}"))
	if len(all.workloads()) != 3 {
		t.Fatalf("%d workloads", len(all.workloads()))
	}
	for _, w := range all.workloads() {
		pod, container := w.Get("spec.template.spec"), containerOf(w)
		for path, want := range map[string]string{
			"securityContext.runAsNonRoot":                          "true",
			"securityContext.seccompProfile.type":                   "RuntimeDefault",
			"automountServiceAccountToken":                          "false",
			"enableServiceLinks":                                    "false",
			"containers.0.securityContext.readOnlyRootFilesystem":   "true",
			"containers.0.securityContext.allowPrivilegeEscalation": "false",
			"containers.0.securityContext.capabilities.drop.0":      "ALL",
			"containers.0.env.#(valueFrom).valueFrom.*.name":        "mine",
		} {
			if got := pod.Get(path).String(); got != want {
				t.Errorf("%s: %s is %q, want %s", nameOf(w), path, got, want)
			}
		}
		var stopping time.Duration
		for _, arg := range texts(container.Get("args")) {
			if flag, value, _ := strings.Cut(arg, "="); slices.Contains([]string{"--stop-delay", "--stop-time", "--drain-timeout"}, flag) {
				d, err := time.ParseDuration(value)
				must(t, err)
				stopping += d
			}
		}
		if grace := pod.Get("terminationGracePeriodSeconds").Float(); grace <= stopping.Seconds() {
			t.Errorf("%s takes %v to stop, and is killed after %v s", nameOf(w), stopping, grace)
		}
		budget := all.of("PodDisruptionBudget").named(t, nameOf(w))
		for _, other := range all.workloads() {
			for _, o := range (objects{w, budget}) {
				if got := selects(o.Get("spec.selector.matchLabels"), other); got != (nameOf(other) == nameOf(w)) {
					t.Errorf("the %s %s selects %s: %v", o.Get("kind"), nameOf(o), nameOf(other), got)
				}
			}
		}
		if !selects(all.of("PodMonitor").named(t, "halley").Get("spec.selector.matchLabels"), w) {
			t.Errorf("%s is not monitored", nameOf(w))
		}
	}
	if len(all.of("Secret")) > 0 {
		t.Error("a Secret besides the existing one")
	}
}

func TestValuesReachTheContainers(t *testing.T) {
	t.Parallel()
	all := parse(t, render(t, customized)).workloads()
	const origins = "--origins=https://a.example,https://b.example"
	for _, c := range []struct{ workload, path, want string }{
		{"halley-balancer", "args", origins + " --max-conns=2000000 --log-level=warn --browser-cookie-secure=false"},
		{"halley-comet", "args", origins + " --log-level=debug --browser-cookie-secure=true"},
		{"halley-comet", "env.#.name", "GOGC HALLEY_OORT_SECRET"},
		{"halley-comet", "volumeMounts.#.name", "rules"},
	} {
		got := texts(containerOf(all.named(t, c.workload)).Get(c.path))
		for want := range strings.FieldsSeq(c.want) {
			if !slices.Contains(got, want) {
				t.Errorf("%s: no %s in %v", c.workload, want, got)
			}
		}
	}
	if strings.Contains(all.named(t, "halley-comet").Raw, "HALLEY_API_TOKEN") {
		t.Error("the API is on without being asked for")
	}
}

func TestBackendURLBringsItsSecret(t *testing.T) {
	t.Parallel()
	const name, url = "HALLEY_BACKEND_SECRET", "http://backend:8000/halley"
	all := parse(t, render(t, "comet: {settings: {backend-url: '"+url+"'}}"))
	must(t, (&backend.Config{URL: url, Secret: generatedKeys(t)[name]}).Validate(new(comet.DefaultConfig())))
	for _, w := range all.workloads() {
		if got := strings.Contains(w.Raw, name); got != (nameOf(w) == "halley-comet") {
			t.Errorf("%s has the secret: %v", nameOf(w), got)
		}
	}
	if strings.Contains(parse(t, render(t, "")).workloads().named(t, "halley-comet").Raw, name) {
		t.Error("an existing Secret would need it without a backend")
	}
}

func TestChartRefusesMistakes(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"":                                "set image",
		"image: x\ncomets: {replicas: 1}": "comets",
		"image: x\nexistingSecret: ''":    "existingSecret is required",
		"image: x\nstore: {replicas: 2}":  "replicas",
		"image: x\nstore: {replicas: 1}":  "nothing to keep",
		"image: x\ncomet: {settings: {durable-channels: /a}}": "needs a store",
		"image: x\ncomet: {settings: {drain-timeout: 5m}}":    "sets drain-timeout itself",
		"image: x\npodLabels: {app.kubernetes.io/name: a}":    "selects pods by",
		"image: x\nstore: {podAnnotations: {port: 9090}}":     "podAnnotations",
		"image: x\nbalancer: {settings: {tls-listen: 8443}}":  "not an address",

		"image: x\nbalancer: {settings: {tls-listen: ':8080'}}":                         "free port",
		"image: x\nbalancer: {settings: {tls-listen: ':8443'}}\nservice: {tlsPort: 80}": "must differ",
	} {
		if _, err := helm(t, values, "template", "halley"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", values, err, want)
		}
	}
}

func TestValuesReachTheObjects(t *testing.T) {
	t.Parallel()
	const (
		tls       = "balancer: {settings: {tls-listen: '[::]:9443'}}"
		declared  = "balancer: {settings: {tls-listen: ':9443'}, container: {ports: [{name: tls, containerPort: 9443}]}}"
		unscaled  = "comet: {replicas: null}"
		ports     = "spec.ports.#.[port,targetPort]"
		portNames = "spec.template.spec.containers.0.ports.#.name"
		metadata  = "spec.template.metadata.[labels.team,labels.backup,annotations.mesh]"
	)
	for _, c := range []struct{ values, kind, name, path, want string }{
		{"", "Service", "halley", ports, `[[80,"http"]]`},
		{tls, "Service", "halley", ports, `[[80,"http"],[443,9443]]`},
		{tls + "\nservice: {port: 443}", "Service", "halley", ports, `[[443,"http"],[8443,9443]]`},
		{customized, "Service", "halley", ports, `[[443,"http"],[444,8443]]`},
		{tls, "Deployment", "halley-balancer", portNames, `["http","admin","gossip","https"]`},
		{declared, "Deployment", "halley-balancer", portNames, `["http","admin","gossip","tls"]`},
		{customized, "Deployment", "halley-comet", metadata, `["web","on"]`},
		{customized, "StatefulSet", "halley-store", metadata, `["web","1","off"]`},
		{unscaled, "Deployment", "halley-comet", "spec.replicas", ""},
		{unscaled, "PodDisruptionBudget", "halley-comet", "spec.maxUnavailable", "1"},
	} {
		if got := parse(t, render(t, c.values)).of(c.kind).named(t, c.name).Get(c.path).Raw; got != c.want {
			t.Errorf("%s of %s is %s, want %s, with: %s", c.path, c.name, got, c.want, c.values)
		}
	}
}

func TestReadinessProbeOutlastsTheStopDelay(t *testing.T) {
	t.Parallel()
	probe := containerOf(parse(t, render(t, "balancer: {stopDelaySeconds: 21}")).workloads().named(t, "halley-balancer")).Get("readinessProbe")
	if seconds := (probe.Get("failureThreshold").Int() - 1) * probe.Get("periodSeconds").Int(); seconds < 21 {
		t.Errorf("the probe may give up after %d s, want 21 s or more", seconds)
	}
}
