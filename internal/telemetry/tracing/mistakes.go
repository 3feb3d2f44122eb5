package tracing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/sdk/resource"
)

// mistakes collects what OpenTelemetry reports while it reads its variables. That goes partly to its error handler and
// partly to its logger, so mistakes is both.
type mistakes struct {
	mu    sync.Mutex
	texts []string
}

func (m *mistakes) add(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.texts, text) {
		m.texts = append(m.texts, text)
	}
}

// has reports whether Handle has got err. The SDK for metrics reads the resource again, and repeats its mistakes.
func (m *mistakes) has(err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.texts, describe(err))
}

// summary returns "" if there are no mistakes.
func (m *mistakes) summary() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.texts, "; ")
}

// Handle implements otel.ErrorHandler. Those errors quote no value.
func (m *mistakes) Handle(err error) { m.add(describe(err)) }

func describe(err error) string {
	if errors.Is(err, resource.ErrPartialResource) {
		return "OTEL_RESOURCE_ATTRIBUTES has an entry that is not KEY=VALUE"
	}
	return err.Error()
}

// Error implements logr.LogSink. It keeps only the step that failed, and the variable's name. The rest may quote the
// value, such as a private key that was given in place of its file's path.
func (m *mistakes) Error(_ error, step string, keysAndValues ...any) {
	m.add("cannot " + step + variableOf(keysAndValues))
}

// warnLevel is the logr level of OpenTelemetry's warnings.
const warnLevel = 1

// Info implements logr.LogSink. OpenTelemetry reports a malformed number below the level of its warnings.
func (m *mistakes) Info(level int, message string, keysAndValues ...any) {
	variable := variableOf(keysAndValues)
	if level <= warnLevel || variable != "" {
		m.add(strings.TrimSuffix(message, ".") + variable)
	}
}

// variableOf returns the name of the variable that a log entry is about, in parentheses, or "".
func variableOf(keysAndValues []any) string {
	for pair := range slices.Chunk(keysAndValues, 2) {
		if pair[0] == "environment variable" {
			return fmt.Sprintf(" (%v)", pair[len(pair)-1])
		}
	}
	return ""
}

func (m *mistakes) Init(logr.RuntimeInfo)          {}
func (m *mistakes) Enabled(int) bool               { return true }
func (m *mistakes) WithValues(...any) logr.LogSink { return m }
func (m *mistakes) WithName(string) logr.LogSink   { return m }
