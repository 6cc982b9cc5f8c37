//go:build e2e && full

package deploy

import (
	"fmt"
	"time"
)

// outsideScript makes a network namespace beside the node. kube-proxy applies externalTrafficPolicy only to clients that are
// neither pods nor on the node.
const outsideScript = `set -e
ip netns add halley-outside
ip link add uplink type veth peer name eth0 netns halley-outside
ip address add 192.0.2.1/24 dev uplink
ip link set uplink up
ip -n halley-outside address add 192.0.2.2/24 dev eth0
ip -n halley-outside link set eth0 up
ip -n halley-outside route add default via 192.0.2.1`

// stopDelayServesANodePort takes the node's last balancer away, while a provider's load balancer would still send it clients.
func stopDelayServesANodePort(r *release) {
	const delay = 20 * time.Second
	r.install(chart, fmt.Sprintf("service: {type: NodePort}\ncomet: {replicas: 1}\nbalancer: {replicas: 1, stopDelaySeconds: %v}", delay.Seconds()))
	r.must(r.runAt("sh", "-c", outsideScript))
	defer r.runAt("ip", "netns", "delete", "halley-outside")
	url := fmt.Sprintf("http://192.0.2.1:%d/cometd", r.get("service/halley").Get("spec.ports.0.nodePort").Int())
	get := func(path string, flags ...string) string {
		return r.must(r.runAt(append([]string{"ip", "netns", "exec", "halley-outside", "curl", "-sS", "--noproxy", "*", "--max-time", "3", url + path}, flags...)...))
	}
	get("/readyz", "--fail", "--retry", "10", "--retry-all-errors")
	began := time.Now()
	r.kubectl("scale", "deploy/halley-balancer", "--replicas=0")
	var readiness string
	for pace := time.Tick(500 * time.Millisecond); time.Since(began) < delay-time.Second; <-pace {
		get("/halley.js", "--fail", "--head")
		readiness = get("/readyz")
	}
	r.wantText(readiness, "not ready")
}
