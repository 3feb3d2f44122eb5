// Package ec2fake is a fake of the EC2 Query API, written from the API reference and the developer
// guide's pages on idempotency, eventual consistency and throttling.
//
// One Server is one account. It takes the region from the request's signature, whose access key it
// checks. Every region has a default VPC with subnets in the zones a, b and c, a second VPC with
// subnets in a and b, and Canonical's Ubuntu images.
package ec2fake

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
)

// The account's initial credentials, and the region that Provider configures.
const (
	AccessKey = "ec2fake-access-key-id"
	SecretKey = "ec2fake-secret-access-key" //nolint:gosec // a dummy
	Region    = "us-east-1"
)

// Options configure a Server.
type Options struct {
	// BootTime is how long an instance is pending. With zero, it is pending until it has been
	// described once by its ID.
	BootTime time.Duration
	// DeleteTime is the least time that an instance is shutting down.
	DeleteTime time.Duration
	// Address returns the public address of the nth instance, counted from 1. The default is in
	// 127.51.100.0/24.
	Address func(n int) netip.Addr
	// NoRateLimit turns off the documented request limits.
	NoRateLimit bool
	// NewAccount applies the limits of an account on the Free plan: 5 vCPUs, only instance types of
	// the free tier, and a service control policy that denies every region but NewAccountRegion.
	NewAccount bool
}

// Server is a fake EC2 account.
type Server struct {
	URL string
	// CredentialsFile holds AccessKey and SecretKey as the default profile.
	CredentialsFile string
	// Faults injects failures in front of the API.
	Faults *httpfault.Injector

	opts Options

	mu        sync.Mutex
	accessKey string
	lastID    int
	instances []*instance
	groups    []*group
	volumes   []*volume
	buckets   map[string]*rate.Limiter
	calls     map[string]int
	throttled int
	changes   int

	limit        int // negative if there is none
	vCPUQuota    int
	denied       []string        // IAM actions
	verifying    map[string]bool // by region
	metadataTags bool
	disrupted    string // a zone
	lag          int
	pageSize     int
	afterPage    func()
	zoneErrors   map[string]string
	lateFailure  string
	noAddresses  bool
	imageVersion int
}

// New starts a server on loopback, which runs until the test ends.
func New(t testing.TB, opts Options) *Server {
	t.Helper()
	if opts.Address == nil {
		opts.Address = func(n int) netip.Addr {
			return netip.MustParseAddr(fmt.Sprintf("127.51.100.%d", 1+(n-1)%254))
		}
	}
	s := &Server{
		CredentialsFile: filepath.Join(t.TempDir(), "credentials"), opts: opts, accessKey: AccessKey,
		buckets: map[string]*rate.Limiter{}, calls: map[string]int{}, zoneErrors: map[string]string{},
		limit: -1, lag: 1, imageVersion: 2, vCPUQuota: establishedVCPUs, verifying: map[string]bool{},
	}
	if opts.NewAccount {
		s.vCPUQuota = newAccountVCPUs
	}
	require.NoError(t, os.WriteFile(s.CredentialsFile, Credentials("default", AccessKey), 0o600))
	s.Faults = &httpfault.Injector{Next: http.HandlerFunc(s.serve)}
	server := httptest.NewServer(s.Faults)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Credentials returns a shared credentials file with one profile.
func Credentials(profile, accessKey string) []byte {
	return fmt.Appendf(nil, "[%s]\naws_access_key_id = %s\naws_secret_access_key = %s\n", profile, accessKey, SecretKey)
}

// Provider returns an entry of a providers file that uses s.
func (s *Server) Provider(name string) string {
	region := Region
	if s.opts.NewAccount {
		region = NewAccountRegion
	}
	return fmt.Sprintf(`  - name: %s
    type: aws
    aws:
      regions: [%s]
      sourceRanges: [127.0.0.0/8]
      endpoint: %s
      credentialsFile: %s
`, name, region, s.URL, s.CredentialsFile)
}

// Error is an error response.
type Error struct {
	Status  int    `xml:"-"`
	Code    string `xml:"Errors>Error>Code"`
	Message string `xml:"Errors>Error>Message"`
}

func clientError(code, format string, args ...any) *Error {
	return &Error{http.StatusBadRequest, code, fmt.Sprintf(format, args...)}
}

// ServeHTTP writes e.
func (e *Error) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	writeXML(w, e.Status, "Response", e)
}

// Throttled returns the response to a request that exceeds a rate limit.
func Throttled() *Error {
	return &Error{http.StatusServiceUnavailable, "RequestLimitExceeded", "Request limit exceeded."}
}

func writeXML[T any](w http.ResponseWriter, status int, root string, body T) {
	w.Header().Set("Content-Type", "text/xml;charset=UTF-8")
	w.WriteHeader(status)
	_ = xml.NewEncoder(w).EncodeElement(body, xml.StartElement{Name: xml.Name{Local: root}})
}

// list is an XML list, which EC2 sends even if it is empty.
type list[T any] struct {
	Items []T `xml:"item"`
}

// response has the elements of every action's response.
type response struct {
	Reservations  *list[reservation]  `xml:"reservationSet"`
	Instances     *list[instance]     `xml:"instancesSet"`
	Groups        *list[group]        `xml:"securityGroupInfo"`
	Volumes       *list[volume]       `xml:"volumeSet"`
	Subnets       *list[subnet]       `xml:"subnetSet"`
	Images        *list[image]        `xml:"imagesSet"`
	InstanceTypes *list[instanceType] `xml:"instanceTypeSet"`
	GroupID       string              `xml:"groupId,omitempty"`
	NextToken     string              `xml:"nextToken,omitempty"`
	Return        bool                `xml:"return,omitempty"`
}

var actions = map[string]func(*Server, query) (response, *Error){
	"RunInstances":                  (*Server).runInstances,
	"DescribeInstances":             (*Server).describeInstances,
	"TerminateInstances":            (*Server).terminateInstances,
	"CreateSecurityGroup":           (*Server).createGroup,
	"DescribeSecurityGroups":        (*Server).describeGroups,
	"AuthorizeSecurityGroupIngress": (*Server).authorizeIngress,
	"RevokeSecurityGroupIngress":    (*Server).revokeIngress,
	"DeleteSecurityGroup":           (*Server).deleteGroup,
	"DescribeVolumes":               (*Server).describeVolumes,
	"DeleteVolume":                  (*Server).deleteVolume,
	"DescribeSubnets":               (*Server).describeSubnets,
	"DescribeImages":                (*Server).describeImages,
	"DescribeInstanceTypes":         (*Server).describeInstanceTypes,
}

var credentialRE = regexp.MustCompile(`Credential=([^/]+)/\d{8}/([^/]+)/(?:ec2|servicequotas)/aws4_request`)

func signer(r *http.Request) (accessKey, region string) {
	if m := credentialRE.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		return m[1], m[2]
	}
	return "", ""
}

// RegionOf returns the region that r is signed for.
func RegionOf(r *http.Request) string {
	_, region := signer(r)
	return region
}

// ActionOf returns the action that r calls.
func ActionOf(r *http.Request) string {
	if action, ok := strings.CutPrefix(r.Header.Get("X-Amz-Target"), quotasTarget); ok {
		return action
	}
	return r.PostFormValue("Action")
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	action := ActionOf(r)
	if action == "GetServiceQuota" {
		s.serveQuota(w, r)
		return
	}
	accessKey, region := signer(r)
	body, err := s.dispatch(action, accessKey, query{r.PostForm, region})
	if err != nil {
		err.ServeHTTP(w, r)
		return
	}
	writeXML(w, http.StatusOK, action+"Response", body)
}

func (s *Server) dispatch(action, accessKey string, q query) (response, *Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[action]++
	if !strings.HasPrefix(action, "Describe") && !q.dryRun() {
		s.changes++
	}
	switch {
	case accessKey != s.accessKey:
		return response{}, &Error{
			http.StatusUnauthorized, "AuthFailure", "AWS was not able to validate the provided access credentials",
		}
	case actions[action] == nil:
		return response{}, clientError("InvalidAction", "The action %s is not valid for this web service.", action)
	case !s.opts.NoRateLimit && !s.bucket(q.region, action).Allow():
		s.throttled++
		return response{}, Throttled()
	}
	if denial := s.denial(q.region, "ec2:"+action); denial != "" {
		return response{}, unauthorized(denial)
	}
	if q.dryRun() && action != "RunInstances" { // which first validates its parameters
		return response{}, dryRunPassed()
	}
	s.boot()
	return actions[action](s, q)
}

func dryRunPassed() *Error {
	return &Error{
		http.StatusPreconditionFailed, "DryRunOperation", "Request would have succeeded, but DryRun flag is set.",
	}
}

// bucket returns the token bucket of one action in one region.
func (s *Server) bucket(region, action string) *rate.Limiter {
	key := region + "/" + action
	if s.buckets[key] == nil {
		switch {
		case action == "RunInstances":
			s.buckets[key] = rate.NewLimiter(2, 5)
		case action == "TerminateInstances":
			s.buckets[key] = rate.NewLimiter(5, 100)
		case strings.HasPrefix(action, "Describe"):
			s.buckets[key] = rate.NewLimiter(20, 100)
		default:
			s.buckets[key] = rate.NewLimiter(5, 50)
		}
	}
	return s.buckets[key]
}

func (s *Server) newID(prefix string) string {
	s.lastID++
	return fmt.Sprintf("%s-%017x", prefix, s.lastID)
}
