# syntax=docker/dockerfile:1
# From the repository root: docker build -f deploy/image/Dockerfile -t egressfleet/worker:development .
FROM golang:1.26.8-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# The build context has no .git, so pass --build-arg VERSION=$(git describe --tags --always).
ARG VERSION=devel
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false \
	-ldflags="-s -w -buildid= -X github.com/egressfleet/egressfleet/internal/telemetry.stamped=${VERSION}" \
	-o /worker ./worker

# Provides CA certificates, time zones and the nonroot user (65532), but no shell.
FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /worker /worker
USER 65532:65532
ENTRYPOINT ["/worker"]
