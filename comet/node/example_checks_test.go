package node_test

import (
	"context"
	"log"
	"net"
	"os"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/node"
)

// mutingPolicy keeps muted users from publishing. It need not check tokens and rules, which stay in force beside it.
type mutingPolicy struct {
	comet.DefaultPolicy
	isMuted func(user string) bool
}

// CanHandshake is called after the token has been verified.
func (p mutingPolicy) CanHandshake(s *comet.Session, _ *comet.Message) comet.Decision {
	s.SetAttribute("muted", p.isMuted(access.ClaimsOf(s).Text("sub")))
	return comet.Allow()
}

func (mutingPolicy) CanPublish(s *comet.Session, _ string, _ *comet.Message) comet.Decision {
	if s.Attribute("muted") == true {
		return comet.Deny("muted")
	}
	return comet.Allow()
}

// SaveLogin lets sessions move. The token travels by itself, and this policy needs nothing else.
func (mutingPolicy) SaveLogin(*comet.Session) (login string, ok bool) { return "", true }

// RestoreLogin is called in place of CanHandshake for a session that arrives, which has none of the program's attributes.
func (p mutingPolicy) RestoreLogin(s *comet.Session, _ string) bool {
	return p.CanHandshake(s, nil).Allowed
}

// addChecks adds the program's policy, and an authorizer that admits only a game's players.
func addChecks(server *comet.Server, isMuted func(user string) bool, gameOf func(user string) string) error {
	server.SetPolicy(mutingPolicy{isMuted: isMuted})
	games, err := server.Channel("/games/*")
	if err != nil {
		return err
	}
	games.AddAuthorizer(func(_ comet.Operation, channel string, s *comet.Session, _ *comet.Message) comet.Verdict {
		if channel == gameOf(access.ClaimsOf(s).Text("sub")) {
			return comet.Grant()
		}
		return comet.Refuse("no player")
	})
	return nil
}

// A comet at which a token, the rules, the program's policy and an authorizer must all allow an operation, also after a
// session has moved to another copy.
func Example_checks() {
	checks := access.DefaultConfig()
	checks.SecretFile, checks.RulesFile = "secret.txt", "rules.yaml"
	listener, err := net.Listen("tcp", os.Getenv("ADDR"))
	if err != nil {
		log.Fatal(err)
	}
	n, err := node.New(node.Config{
		Listener: listener, Gossip: os.Getenv("GOSSIP"), Join: []string{os.Getenv("JOIN")},
		Secret: os.Getenv("HALLEY_OORT_SECRET"), ClusterKey: os.Getenv("HALLEY_CLUSTER_KEY"),
		Access: &checks, MoveSessions: true,
	})
	if err != nil {
		log.Fatal(err)
	}
	// A real program would look into its database.
	isMuted := func(user string) bool { return user == "troll" }
	gameOf := func(string) string { return "/games/1" }
	if err := addChecks(n.Server(), isMuted, gameOf); err != nil {
		log.Fatal(err)
	}
	if err := n.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
