//go:build e2e

package deploy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// nodeIP is the address of the bridge between the pods, and of Services.
const nodeIP = "10.244.0.1"

// network is a bridge in a namespace of its own, so that the machine's network stays as it is.
type network struct {
	t     *testing.T
	node  string // the namespace
	hosts atomic.Int32
}

var namespaces atomic.Int32

func newNamespace(t *testing.T) string {
	name := fmt.Sprintf("halley-deploy%d-%d", os.Getpid(), namespaces.Add(1))
	run(t, "ip", "netns", "add", name)
	t.Cleanup(func() { run(t, "ip", "netns", "del", name) })
	return name
}

func newNetwork(t *testing.T) *network {
	testenv.Need(t, "netns")
	n := &network{t: t, node: newNamespace(t)}
	n.ip(n.node, "link set lo up", "link add pods address 02:00:00:00:00:01 type bridge", "addr add "+nodeIP+"/24 dev pods", "link set pods up")
	return n
}

func (n *network) ip(namespace string, commands ...string) {
	for _, c := range commands {
		run(n.t, append([]string{"ip", "-n", namespace}, strings.Fields(c)...)...)
	}
}

// addHost returns a new namespace on the bridge. As in Kubernetes, a pod never gets the address of the one before.
func (n *network) addHost() (namespace, ip string) {
	number := n.hosts.Add(1) + 1
	namespace, ip, link := newNamespace(n.t), fmt.Sprint("10.244.0.", number), fmt.Sprint("pod", number)
	n.ip(n.node, "link add "+link+" type veth peer name eth0 netns "+namespace, "link set "+link+" master pods up")
	n.ip(namespace, "link set lo up", "addr add "+ip+"/24 dev eth0", "link set eth0 up")
	return namespace, ip
}

// onNode calls f, whose sockets then belong to the node's namespace.
func (n *network) onNode(f func() error) error { return n.nodePath().enter(f) }

func (n *network) nodePath() namespacePath { return namespacePath("/run/netns/" + n.node) }

// namespacePath is the file of a network namespace.
type namespacePath string

// enter calls f, whose sockets then belong to the namespace.
func (p namespacePath) enter(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	node, err := os.Open(string(p))
	if err != nil {
		return err
	}
	defer node.Close()
	if err := unix.Setns(int(node.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	defer func() {
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(err) // other goroutines would run in the wrong network
		}
	}()
	return f()
}

func (n *network) dial(ctx context.Context, kind, addr string) (net.Conn, error) {
	return n.nodePath().dial(ctx, kind, addr)
}

func (p namespacePath) dial(ctx context.Context, _, addr string) (conn net.Conn, err error) {
	err = p.enter(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	return conn, err
}

// request returns the body of an answer with the status 200.
func (n *network) request(method, url, token, body string) (string, error) {
	r, err := http.NewRequestWithContext(n.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	client := http.Client{Timeout: proc.Patience, Transport: &http.Transport{DialContext: n.dial, DisableKeepAlives: true}}
	response, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, answer)
	}
	return string(answer), err
}

// start starts a program that reaches the pods.
func (n *network) start(name string, command ...string) *proc.Process {
	return proc.Start(n.t, proc.Spec{Name: name, Path: "ip", Args: append([]string{"netns", "exec", n.node}, command...)})
}

// forward passes each connection to a port of the node on to the address that pick returns. Like a Service, it does not
// try a second one.
func (n *network) forward(port string, pick func() string) {
	var ln net.Listener
	must(n.t, n.onNode(func() (err error) {
		ln, err = net.Listen("tcp", nodeIP+":"+port)
		return err
	}))
	n.t.Cleanup(func() { ln.Close() })
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.(*net.TCPConn).CloseWrite()
	}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer client.Close()
				pod, err := n.dial(n.t.Context(), "tcp", pick())
				if err != nil {
					return
				}
				defer pod.Close()
				go pass(pod, client)
				pass(client, pod)
			}()
		}
	}()
}
