package main

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
)

// names returns the metrics and the labels that an expression uses.
func names(t *testing.T, expr string) (metrics, labels []string) {
	t.Helper()
	parsed, err := parser.NewParser(parser.Options{}).ParseExpr(expr)
	if err != nil {
		t.Fatalf("%s: %v", expr, err)
	}
	parser.Inspect(parsed, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			metrics = append(metrics, n.Name)
			for _, m := range n.LabelMatchers {
				labels = append(labels, m.Name)
			}
		case *parser.AggregateExpr:
			labels = append(labels, n.Grouping...)
		}
		return nil
	})
	return metrics, labels
}

// readDashboard returns the expressions of the dashboard, by the titles of their panels.
func readDashboard(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string `json:"title"`
			Targets []struct {
				Expr string `json:"expr"`
			} `json:"targets"`
		} `json:"panels"`
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$__rate_interval", "5m", "$__range", "6h", "$operation", ".*")
	found := map[string][]string{}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			found[p.Title] = append(found[p.Title], variables.Replace(target.Expr))
		}
	}
	return found
}

func TestAlertsAndDashboardUseOnlyExportedMetrics(t *testing.T) {
	t.Parallel()
	p := newProgram(t)
	exported := (&program{registry: newRegistry()}).exported(t) // the metrics of the process
	for _, s := range situations {
		exported = append(exported, p.pass(t, s)...)
	}
	exported = append(exported, timeline{length: 1, traffic: busy}.scrapes(t)[0]...)
	exported = append(exported, timeline{length: 10, traffic: abandonCharges(time.Minute)}.scrapes(t)[9]...)
	var metrics, labels []string
	for _, s := range exported {
		for label, value := range s.Metric {
			if label == "__name__" {
				metrics = append(metrics, string(value))
			}
			labels = append(labels, string(label))
		}
	}
	expressions := readDashboard(t)
	for _, a := range readAlerts(t) {
		expressions[a.Alert] = []string{a.Expr}
	}
	for where, all := range expressions {
		for _, expr := range all {
			usedMetrics, usedLabels := names(t, expr)
			for _, name := range usedMetrics {
				if !slices.Contains(metrics, name) {
					t.Errorf("%s uses the metric %s, which the program does not export", where, name)
				}
			}
			for _, name := range usedLabels {
				if !slices.Contains(labels, name) {
					t.Errorf("%s uses the label %s, which no metric has", where, name)
				}
			}
		}
	}
}
