# The Go client. The Makefile includes this file, so paths begin at the root.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GO_CLIENT_SOURCES = $(filter-out %_test.go,$(wildcard clients/go/*.go)) clients/go/go.mod clients/go/go.sum
GO_CLIENT_PROGRAMS = build/clients/go/suite build/clients/go/interop

$(GO_CLIENT_PROGRAMS): build/clients/go/%: $(GO_CLIENT_SOURCES) clients/go/internal/%/main.go
	go build -C clients/go -o $(CURDIR)/$@ ./internal/$*
	@touch $@

build/clients/go/tests: $(GO_CLIENT_SOURCES) $(wildcard clients/go/*_test.go)
	go test -C clients/go -c -o $(CURDIR)/$@
	@touch $@

build/clients/go/staticcheck: clients/go/go.mk
	GOBIN=$(CURDIR)/$(@D) go install $(STATICCHECK)
	@touch $@

.PHONY: lint-go
lint-go: build/clients/go/staticcheck ## check the Go client with gofmt, go vet and staticcheck; needs Go
	gofmt -d clients/go
	go -C clients/go mod tidy -diff
	go vet -C clients/go ./...
	cd clients/go && $(CURDIR)/$< ./...
