package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/document"
)

// NoProviders is a line of Sources.Environ for a command that reads a worker's settings, but not its providers file.
const NoProviders = EnvPrefix + "PROVIDERS_FILE=" + os.DevNull

// Sources are the inputs of Load, in increasing order of precedence.
type Sources struct {
	File    string   // optional YAML or JSON file
	Environ []string // KEY=value, as os.Environ returns it
	Flags   *pflag.FlagSet
}

// AddFlags defines one flag for every setting.
func AddFlags(flags *pflag.FlagSet) {
	for _, s := range settings() {
		usage := s.help + " (" + s.env() + ")"
		switch {
		case s.key == "roles" || s.key == keySources || s.key == keyPeers:
			flags.StringSlice(s.flag, strings.FieldsFunc(s.def, func(r rune) bool { return r == ',' }), usage)
		case s.key == keyPrivateTargets || s.key == keySpares: // booleans with a third value
			flags.String(s.flag, s.def, usage)
			flags.Lookup(s.flag).NoOptDefVal = on
		case s.def == off || s.def == on:
			flags.Bool(s.flag, s.def == on, usage)
		default:
			flags.String(s.flag, s.def, usage)
		}
	}
}

// Load reads the settings from an optional file, the environment and the flags defined by
// AddFlags. The error lists every invalid setting with its value and source.
func Load(flags *pflag.FlagSet, file string) (Config, error) {
	return Sources{File: file, Environ: os.Environ(), Flags: flags}.Load()
}

// Load is like the Load function, but reads only from s.
func (s Sources) Load() (Config, error) {
	text, err := s.ReadFile()
	if err != nil {
		return Config{}, err
	}
	v, err := s.Parse(text)
	return v.Config, err
}

// Parse is Load for a given text of the file. With an error, the result has the settings that are valid.
func (s Sources) Parse(text []byte) (Version, error) {
	l := newLayers()
	fileErr := l.applyFile(s.File, text)
	v := Version{Text: text, inFile: l.texts()}
	warnings := l.applyEnv(s.Environ)
	l.applyFlags(s.Flags)
	v.effective = l.texts()
	v.from = l.from
	var err error
	v.Config, err = l.config()
	v.Warnings = slices.Concat(warnings, v.Gateway.warnings())
	return v, cmp.Or(fileErr, err)
}

// layers holds the effective value and the source of each setting.
type layers struct {
	values *viper.Viper
	from   map[string]string // key → source, for errors
}

func newLayers() *layers {
	l := &layers{values: viper.New(), from: map[string]string{}}
	for _, s := range settings() {
		l.values.SetDefault(s.key, s.def)
	}
	return l
}

func (l *layers) put(key, value, from string) {
	l.values.Set(key, value)
	l.from[key] = from
}

// texts returns the value of each setting by its key.
func (l *layers) texts() map[string]string {
	texts := map[string]string{}
	for _, s := range settings() {
		texts[s.key] = l.values.GetString(s.key)
	}
	return texts
}

// applyEnv applies the variables, and returns warnings for those it ignores.
func (l *layers) applyEnv(environ []string) (warnings []string) {
	byEnv := map[string]setting{}
	for _, s := range settings() {
		byEnv[s.env()] = s
	}
	for _, line := range slices.Sorted(slices.Values(environ)) {
		name, value, _ := strings.Cut(line, "=")
		s, known := byEnv[name]
		switch {
		case !strings.HasPrefix(name, EnvPrefix), value == "", isOtherVariable(name):
		case !known:
			warnings = append(warnings, name+" is not a known setting and is ignored")
		case isServiceLink(value):
			warnings = append(warnings, name+" looks like a link to a Kubernetes Service and has no effect")
		default:
			l.put(s.key, value, name)
		}
	}
	return warnings
}

// isOtherVariable reports whether name is a known variable that is not a worker setting.
func isOtherVariable(name string) bool {
	return slices.Contains(otherVariables(), name) || strings.HasPrefix(name, v1.SecretVariablePrefix)
}

// isServiceLink detects Kubernetes service links such as tcp://10.0.0.1:8080. A Service named
// egressfleet-api injects one as EGRESSFLEET_API_PORT.
func isServiceLink(value string) bool {
	return strings.HasPrefix(value, "tcp://") || strings.HasPrefix(value, "udp://")
}

func (l *layers) applyFlags(flags *pflag.FlagSet) {
	if flags == nil {
		return
	}
	for _, s := range settings() {
		f := flags.Lookup(s.flag)
		if f == nil || !f.Changed {
			continue
		}
		text := f.Value.String()
		if slice, ok := f.Value.(pflag.SliceValue); ok {
			text = strings.Join(slice.GetSlice(), ",")
		}
		l.put(s.key, text, "--"+s.flag)
	}
}

// apply is set, but first refuses a secret in place of a file's name.
func (s setting) apply(c *Config, text string) error {
	namesFile := strings.HasSuffix(s.key, "File") || strings.HasSuffix(s.key, ".key") || s.key == "codec.keys"
	if namesFile {
		if err := limitfile.CheckName(text); err != nil {
			// Some settings have better advice for a URL. The secret must not reach c.
			return cmp.Or(s.set(new(Config), text), err)
		}
	}
	return s.set(c, text)
}

// config parses and validates the values.
func (l *layers) config() (Config, error) {
	var c Config
	var errs []error
	for _, s := range settings() {
		if err := s.apply(&c, l.values.GetString(s.key)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w (%s)", s.key, err, l.source(s)))
		}
	}
	c.SteadyPoll = cmp.Or(c.SteadyPoll, defaultSteadyPoll(c.Intervals.Drift))
	if l.values.GetString("installation") == "" && !c.Standalone() {
		errs = append(errs, missingInstallation(c))
	}
	if c.HasRole(RoleWorker) && c.ProvidersFile == "" {
		errs = append(errs, errors.New("providersFile: is required for the worker role "+
			"(--providers-file, "+EnvPrefix+"PROVIDERS_FILE, or the configuration file)"))
	}
	if c.HasRole(RoleAPI) {
		errs = append(errs, c.API.validate())
	}
	if c.HasRole(RoleGateway) {
		errs = append(errs, c.Gateway.validate(c.API.TokensFile), c.Gateway.validateSharing(l.from[keySharedRate] == ""))
	}
	errs = append(errs, c.Codec.validate(), c.Deployment.validate(), c.Notify.validate())
	return c, document.Printable(errors.Join(errs...))
}

func missingInstallation(c Config) error {
	text := `installation: is required: a DNS label that names this installation, such as "prod" ` +
		"(--installation, " + EnvPrefix + "INSTALLATION, or the configuration file)"
	if c.HasRole(RoleGateway) || c.Gateway.HasList() {
		text += "; to serve a proxy list without Temporal, use only --role gateway and --gateway-upstreams-file " +
			"or " + EnvPrefix + "GATEWAY_UPSTREAMS_URL"
	}
	return errors.New(text)
}

// source describes where a value was set or, for a default, how to set it.
func (l *layers) source(s setting) string {
	if from, ok := l.from[s.key]; ok {
		return "from " + from
	}
	return fmt.Sprintf("--%s, %s, or the configuration file", s.flag, s.env())
}
