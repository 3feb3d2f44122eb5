package alerts_test

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dashboard is the subset of Grafana's dashboard model that the tests read.
type dashboard struct {
	UID        string  `json:"uid"`
	Title      string  `json:"title"`
	Panels     []panel `json:"panels"`
	Templating struct {
		List []struct {
			Name  string `json:"name"`
			Query string `json:"query"`
		} `json:"list"`
	} `json:"templating"`
}

type panel struct {
	ID          int       `json:"id"`
	Title       string    `json:"title"`
	Description string    `json:"description"`
	Type        string    `json:"type"`
	GridPos     gridPos   `json:"gridPos"`
	Datasource  reference `json:"datasource"`
	Targets     []query   `json:"targets"`
}

type gridPos struct{ H, W, X, Y int }

type reference struct{ Type, UID string }

type query struct {
	Expr   string `json:"expr"`
	Legend string `json:"legendFormat"`
}

func loadDashboard(t *testing.T) dashboard {
	t.Helper()
	raw, err := os.ReadFile(dashboardFile)
	require.NoError(t, err)
	var d dashboard
	require.NoError(t, json.Unmarshal(raw, &d))
	return d
}

func (d dashboard) queries() (all []query) {
	for _, p := range d.Panels {
		all = append(all, p.Targets...)
	}
	return all
}

// expand substitutes Grafana's variables, selecting every provider.
func (q query) expand(window string) string {
	return strings.NewReplacer("$provider", ".*", "$__rate_interval", window).Replace(q.Expr)
}

func TestDashboard_IsWellFormed(t *testing.T) {
	t.Parallel()
	d := loadDashboard(t)
	require.NotEmpty(t, d.UID)
	require.NotEmpty(t, d.Title)
	require.GreaterOrEqual(t, len(d.Panels), 10)
	ids, occupied := map[int]bool{}, map[[2]int]string{}
	for _, p := range d.Panels {
		require.False(t, ids[p.ID], "two panels have the ID %d", p.ID)
		ids[p.ID] = true
		require.NotEmpty(t, p.Title)
		require.LessOrEqual(t, p.GridPos.X+p.GridPos.W, 24, p.Title)
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				require.Empty(t, occupied[[2]int{x, y}], "%s overlaps another panel", p.Title)
				occupied[[2]int{x, y}] = p.Title
			}
		}
		if p.Type == "row" {
			continue
		}
		require.Equal(t, reference{"prometheus", "${datasource}"}, p.Datasource, p.Title)
		require.NotEmpty(t, p.Description, p.Title)
		require.NotEmpty(t, p.Targets, p.Title)
	}
	variable := regexp.MustCompile(`\$\w+`)
	for _, q := range d.queries() {
		require.Empty(t, variable.FindString(q.expand("1m")), "%s: unknown variable", q.Expr)
	}
}
