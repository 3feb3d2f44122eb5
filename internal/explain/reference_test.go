package explain_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

//go:generate go test -count=1 -run ^TestReference_IsCurrent$ . -args -update

const (
	statesPage  = "../../docs/reference/states.md"
	tableMarker = "<!-- generated from internal/explain: make generate -->\n"
)

// pageFixes has what the page says in place of a reason's help. Most of these reasons have no help, because explain
// derives its advice from the state of the proxy or Pool. For the others, the page can link to the steps.
var pageFixes = map[string]string{
	v1.ReasonCreated:            "Nothing.",
	v1.ReasonProvisioning:       "Wait.",
	v1.ReasonReplacing:          "Wait.",
	v1.ReasonInProgress:         "Wait.",
	v1.ReasonNotPrepared:        "Wait.",
	v1.ReasonSpecChanged:        "Wait, or revert the change to keep the instance.",
	v1.ReasonReplaceRequested:   "Wait for the replacement.",
	v1.ReasonDraining:           "Wait until `status.drainUntil`, or run `delete` or `replace` with `--force`.",
	v1.ReasonInstanceLost:       "The proxy gets a new instance. If it repeats, find out what deletes them.",
	v1.ReasonInstanceStopped:    "The proxy gets a new instance. If it repeats, find out what stops them.",
	v1.ReasonInstanceTerminated: "The proxy gets a new instance. If that happens too often, turn off `spot`.",
	v1.ReasonCloudInitUnknown:   "Apply the proxy or its Pool again, with the cloud-init.",
	v1.ReasonNeverHealthy: "Check the image, the cloud-init, `spec.port` and the firewall. " +
		"Then apply the fix, or run `egressfleet retry NAME`.",
	v1.ReasonStuckDeleting: "[Fix the backend's error](../operations/alerts.md#egressfleetstuckdeleting), " +
		"which `egressfleet explain NAME` quotes.",
	v1.ReasonPermanentError: "Fix the spec, which for a Pool is `spec.template` or `spec.spread`, " +
		"or the provider's entry and credentials in the providers file. If the instance has lost its labels or tags, " +
		"delete it at the provider or put them back, and run `egressfleet retry NAME`.",
	v1.ReasonLeftBehind: "Once the backend is reachable, `egressfleet gc plan` lists those resources. " +
		"If you have removed their host or location from the providers file, put it back.",

	v1.ReasonHealthy:        "Nothing.",
	v1.ReasonClosed:         "Nothing.",
	v1.ReasonNotProbed:      "Wait for the next round of probes, or run `egressfleet health run`.",
	v1.ReasonNoSecondProber: "Nothing, unless you want to [detect open proxies](../runbooks/open-proxy.md).",
	v1.ReasonNoTarget:       "Set [`health.target`](../guides/health.md#the-target), or `spec.healthCheck.target`.",
	v1.ReasonInconclusive:   "Check the prober's network, the health target, and that the proxy's login is readable.",
	v1.ReasonUnreachable: "[Check the proxy's port and the firewall]" +
		"(../troubleshooting.md#a-pool-does-not-become-ready).",
	v1.ReasonAuthRequired: "Set `spec.authRef`, and put [the same login](../guides/secrets.md#changing-a-login) " +
		"into that secret and the cloud-init.",

	v1.ReasonEnoughReady: "Nothing.",
	v1.ReasonComplete:    "Nothing. Old members may still be draining.",
	v1.ReasonScaling:     "Wait.",
	v1.ReasonRollingOut:  "Wait. A larger `spec.rollout.maxSurge` replaces more members at once.",
	v1.ReasonEntryDown: "Repair the provider's network or firewall. " +
		"The members stay, and may recover, until their replacements are ready.",
	v1.ReasonRotationBehind: "[Raise `maxSurge` or `maxAge`](../operations/alerts.md#egressfleetpoolmaxageexceeded). " +
		"If the Pool is `Stalled`, fix that first.",
}

// textsByCondition maps a condition's type and a reason to its text.
type textsByCondition = map[string]map[string]explain.ReasonText

func TestReference_IsCurrent(t *testing.T) {
	t.Parallel()
	ofProxies := explain.ReasonTexts()
	ofProbes := textsByCondition{}
	for _, condition := range []string{v1.ConditionHealthy, v1.ConditionOpenProxy} {
		ofProbes[condition] = ofProxies[condition]
		delete(ofProxies, condition)
	}
	tables := []string{
		reasonTable(t, "proxy", ofProxies),
		reasonTable(t, "proxy", ofProbes),
		reasonTable(t, "Pool", explain.PoolReasonTexts()),
	}

	page, err := os.ReadFile(statesPage)
	require.NoError(t, err)
	parts := strings.Split(string(page), tableMarker)
	require.Len(t, parts, len(tables)+1, "the page needs one marker for each table")
	for i, table := range tables {
		_, afterTable, _ := strings.Cut(parts[i+1], "\n\n")
		parts[i+1] = table + "\n" + afterTable
	}
	want := strings.Join(parts, tableMarker)
	if *update {
		require.NoError(t, os.WriteFile(statesPage, []byte(want), 0o600))
		return
	}
	require.Equal(t, want, string(page), "run `make generate`")
}

// reasonTable has one row for each reason, even if several conditions share it.
func reasonTable(t *testing.T, subject string, texts textsByCondition) string {
	t.Helper()
	conditionsOf := map[string][]string{}
	for _, condition := range slices.Sorted(maps.Keys(texts)) {
		for reason := range texts[condition] {
			conditionsOf[reason] = append(conditionsOf[reason], condition)
		}
	}
	var table strings.Builder
	table.WriteString("| Reason | Condition | Meaning | What to do |\n|---|---|---|---|\n")
	for _, reason := range slices.Sorted(maps.Keys(conditionsOf)) {
		conditions := conditionsOf[reason]
		var meanings, fixes []string
		for _, condition := range conditions {
			text := texts[condition][reason]
			fix := cmp.Or(pageFixes[reason], toMarkdown(subject, text.Help()))
			require.NotEmpty(t, fix, "%s of %s needs help, or an entry in pageFixes", reason, condition)
			fixes = append(fixes, fix)
			meanings = append(meanings, toMarkdown(subject, text.Why()+"."))
		}
		fmt.Fprintf(&table, "| `%s` | `%s` | %s | %s |\n",
			reason,
			strings.Join(conditions, "`, `"),
			sharedCell(conditions, meanings),
			sharedCell(conditions, fixes)+poolFix(reason, fixes),
		)
	}
	return table.String()
}

// sharedCell joins the text of each condition, and names the conditions only if their texts differ.
func sharedCell(conditions, texts []string) string {
	distinct := slices.Compact(slices.Clone(texts))
	if len(distinct) == 1 {
		return distinct[0]
	}
	var lines []string
	for i, condition := range conditions {
		lines = append(lines, "`"+condition+"`: "+texts[i])
	}
	return strings.Join(lines, "<br>")
}

// poolFix returns a line for a Pool that is stalled for its member's reason, unless the row's fixes cover that.
func poolFix(reason string, fixes []string) string {
	text, _ := explain.MemberFailure(reason)
	fix := toMarkdown("Pool", text.Help())
	if fix == "" || pageFixes[reason] != "" || slices.Contains(fixes, fix) {
		return ""
	}
	return "<br>For a Pool: " + fix
}

var (
	quotedCommand = regexp.MustCompile(`"([^"]+)"`)
	fieldName     = regexp.MustCompile(`\b(?:\w+(?:\.\w+)+|[a-z]+[A-Z]\w+)\b`) // dotted, or in camel case
	leadingIt     = regexp.MustCompile(`^It\b`)
	leadingIts    = regexp.MustCompile(`^Its\b`)
)

// toMarkdown marks up a text for the terminal. There it follows the name of its subject, which a row has to supply.
func toMarkdown(subject, text string) string {
	text = leadingIt.ReplaceAllString(text, "The "+subject)
	text = leadingIts.ReplaceAllString(text, "The "+subject+"'s")
	text = strings.ReplaceAll(text, "the pool", "the Pool")
	text = fieldName.ReplaceAllString(text, "`$0`")
	return quotedCommand.ReplaceAllString(text, "`$1`")
}
