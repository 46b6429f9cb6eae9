@0xe4b7c2a9135d80f6;
# The part of OTLP 1.x (opentelemetry/proto/collector/trace/v1) that the span exporter uses, for
# make_json(). OTLP's JSON writes ids in hexadecimal, not in Base64, and enums as numbers.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::otlp");

struct ExportRequest {
  resourceSpans @0 :List(ResourceSpans);
}

struct ExportResponse {
  partialSuccess :group {
    rejectedSpans @0 :Int64;
    errorMessage @1 :Text;
  }
}

struct ResourceSpans {
  resource :group {
    attributes @0 :List(KeyValue);
  }
  scopeSpans @1 :List(ScopeSpans);
}

struct ScopeSpans {
  scope :group {
    name @0 :Text;
    version @1 :Text;
  }
  spans @2 :List(Span);
}

struct Span {
  traceId @0 :Text;
  spanId @1 :Text;
  parentSpanId @2 :Text;
  name @3 :Text;
  kind @4 :UInt8;
  startTimeUnixNano @5 :Int64;
  endTimeUnixNano @6 :Int64;
  attributes @7 :List(KeyValue);
  links @8 :List(Link);
  status :group {
    code @9 :UInt8;          # 0 is unset, and 2 is an error.
  }
}

struct Link {
  traceId @0 :Text;
  spanId @1 :Text;
}

struct KeyValue {
  key @0 :Text;
  value :union {
    stringValue @1 :Text;
    intValue @2 :Int64;
  }
}
