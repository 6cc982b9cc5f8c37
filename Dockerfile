# An image with both programs, /balancer and /comet, the licences of what they link, and empty directories for a store and for keys.
#
#     docker build -t localhost/halley --build-arg VERSION=v1.2.3 .
#
# VERSION is what `--version` prints. It cannot be read from the Git history, which is not copied.
#
# BUILDER is the image to compile with: the official Go image, or any other that has the go command in
# its PATH and the root certificates where Debian has them. It needs no shell, and no network if its
# module cache is complete.
ARG BUILDER=golang:1.26

FROM ${BUILDER} AS build
WORKDIR /src
# The modules have their own layer, which stays valid when the sources change.
COPY go.mod go.sum ./
RUN ["go", "mod", "download"]
COPY . .
# The version is passed in GOFLAGS, because variables in commands are not replaced without a shell.
ARG VERSION
ENV CGO_ENABLED=0 GOFLAGS="${GOFLAGS} '-ldflags=-s -w -X=github.com/halleycomet/halley/internal/program/cli.version=${VERSION}'"
RUN ["go", "build", "-trimpath", "-o", "/out/", "./cmd/balancer", "./cmd/comet"]
RUN ["go", "run", "-trimpath", "./deploy/release/notices", "-o", "/out/THIRD-PARTY-NOTICES.txt", "/out/balancer", "/out/comet"]

FROM scratch AS mounts
WORKDIR /empty/data
WORKDIR /empty/keys/admin
WORKDIR /empty/keys/cluster
WORKDIR /empty/keys/oort

FROM scratch
# A number, because there is no /etc/passwd with names. Systems do not assign numbers this high to users.
USER 65532:65532
# 8080 is for clients, 7946 for gossip, 4222 for a store.
EXPOSE 8080 7946/tcp 7946/udp 4222
CMD ["/balancer"]
# A new volume gets the owner of the directory on which it is mounted.
COPY --from=mounts --chown=65532:65532 /empty/ /
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/balancer /out/comet /out/THIRD-PARTY-NOTICES.txt /
