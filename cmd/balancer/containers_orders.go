package main

import (
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer"
)

// This file lets commands name a comet by the label of its container, which package balancer does not know. In all
// functions, labelled is the result of containerNames.addLabels.

// hasContainerLabel reports whether a comet has the label of its container.
func hasContainerLabel(s balancer.CometStatus) bool { return inContainer(&s) && s.Label != "" }

// giveOrder runs an order for the comet that an operator has named. It returns the name that the balancer has got.
// Anything by which the balancer itself knows a server goes before a label.
func giveOrder(b *balancer.Balancer, labelled []balancer.CometStatus, input string, order func(name string) error) (name string, err error) {
	isKnownToBalancer := len(b.CometsNamed(input)) > 0 || slices.Contains(b.AbsentDrains(), input)
	at := slices.IndexFunc(labelled, func(s balancer.CometStatus) bool { return hasContainerLabel(s) && strings.EqualFold(s.Label, input) })
	name = input
	if at >= 0 && !isKnownToBalancer {
		name = labelled[at].Name
	}
	if err := order(name); err != nil {
		return "", withLabels(err, labelled)
	}
	return name, nil
}

// cometsNamed is [balancer.Balancer.CometsNamed] with labels.
func cometsNamed(b *balancer.Balancer, labelled []balancer.CometStatus, name string) []balancer.CometStatus {
	named := b.CometsNamed(name)
	if len(named) == 0 {
		return named
	}
	return slices.DeleteFunc(labelled, func(s balancer.CometStatus) bool { return s.Name != named[0].Name })
}

// labelledError is an error of the balancer whose text has labels in place of the IDs of containers.
type labelledError struct {
	text  string
	cause error
}

func (e labelledError) Error() string { return e.text }
func (e labelledError) Unwrap() error { return e.cause }

func withLabels(err error, labelled []balancer.CometStatus) error {
	var pairs []string
	for _, s := range labelled {
		if hasContainerLabel(s) {
			pairs = append(pairs, s.Name, s.Label)
		}
	}
	return labelledError{text: strings.NewReplacer(pairs...).Replace(err.Error()), cause: err}
}
