// openapi_document() starts from `openapi_frame`, the fixed part of the document, which has the
// shared parameters and error responses. Two classes add the rest:
// - openapi_writer adds a path with its operations for each public request and entity type.
// - json_schema_writer translates each Cap'n Proto struct that an operation uses into JSON Schema.

#include "actors/service_api/openapi.hpp"

#include "runtime/core/json/json_format.hpp"
#include "runtime/core/transport/capnp_body.hpp"

#include <nlohmann/json.hpp>

#include <algorithm>

#include "actors/entity/status/operator_api.capnp.h"
#include "messages/http.capnp.h"

namespace understudy {

namespace {

using openapi_node = nlohmann::json;

/// The parts that do not depend on the program. Each response gets its schema later.
constexpr std::string_view openapi_frame = R"json({
  "openapi": "3.1.0",
  "security": [{}, {"secret": []}],
  "paths": {},
  "components": {
    "securitySchemes": {"secret": {"type": "http", "scheme": "bearer", "description": "The secret of a user."}},
    "parameters": {
      "key": {"in": "path", "required": true, "description": "The key of the entity."},
      "acknowledge": {"in": "query", "description": "Which replicas must store the write: async, quorum or all."},
      "reads": {"in": "query", "description": "How current the reads are: default, local, a staleness bound such as 50ms, linearizable (leader-follower only), quorum (not leader-leader) or all (leaderless only)."},
      "after": {"in": "query", "description": "The Understudy-Index of a write that the request must see."},
      "request": {"in": "query", "description": "The request as JSON, or in Base64 with Content-Type: application/x-capnp."},
      "cursor": {"in": "query", "description": "The cursor of the previous page."},
      "id": {"in": "query", "required": true, "description": "The id of an accepted request."},
      "prefix": {"in": "query", "description": "Selects the keys with this prefix."},
      "limit": {"in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 1000}},
      "Idempotency-Key": {"in": "header", "description": "A retry with the same key is not executed again. Needs a replicated service."},
      "Understudy-Retry-Age": {"in": "header", "schema": {"type": "integer", "minimum": 1, "maximum": 4294967295}, "description": "The milliseconds since the first attempt. With leader-follower replication, the status is 412 if the Idempotency-Key may be forgotten."},
      "If-Match": {"in": "header", "description": "The ETag that the changed records must have. Needs leader-follower replication."},
      "traceparent": {"in": "header", "description": "The W3C trace context of the caller. An invalid value is ignored."},
      "Prefer": {"in": "header", "description": "wait=SECONDS, at most 300, sets how long the node waits for the reply. Only a late reply and a plain actor take less than the request timeout."},
      "node": {"in": "query", "description": "The node whose actor answers, instead of the receiving node. The value any selects a healthy instance."},
      "Understudy-Caller": {"in": "header", "description": "The end user for whom a trusted backend acts."},
      "Understudy-Groups": {"in": "header", "description": "The groups of that end user, separated by commas."}
    },
    "responses": {
      "400": {"description": "The request is invalid, and was not executed."},
      "401": {"description": "The login is missing or wrong."},
      "403": {"description": "The user or the caller may not make this request."},
      "404": {"description": "The entity, or the reply to an accepted request, does not exist."},
      "412": {"description": "The records do not match If-Match, and nothing has changed. Or, with the outcome unknown, the outcome of an earlier attempt is no longer kept; do not retry."},
      "413": {"description": "The body exceeds 1 MiB."},
      "422": {"description": "The handler has rejected the request, perhaps with a `code` of its own. Nothing has changed."},
      "500": {"description": "The handler has a bug."},
      "503": {"description": "This attempt was not executed. Retry it, on any node."},
      "504": {"description": "The outcome is unknown. Retry the request under the same Idempotency-Key."},
      "507": {"description": "The cluster has no memory for the write. Nothing has changed."},
      "default": {"description": "The node refuses the HTTP request itself, for example as too slow (408), compressed (415) or for its large headers (431)."}
    }
  }
})json";

openapi_node openapi_reference(const char* section, const std::string& name) {
  return {{"$ref", std::string{"#/components/"} + section + "/" + name}};
}

openapi_node json_content(openapi_node schema) {
  return {{"application/json", {{"schema", std::move(schema)}}}};
}

template <class Integer>
openapi_node integer_schema() {
  using limits = std::numeric_limits<Integer>;
  return {{"type", "integer"}, {"minimum", limits::min()}, {"maximum", limits::max()}};
}

/// Describes a 64-bit integer. The bounds apply only to a number, and the pattern only to a string.
openapi_node wide_integer_schema(std::int64_t minimum, const char* pattern) {
  return {{"type", openapi_node::array({"integer", "string"})},
          {"minimum", minimum},
          {"maximum", json_format::number_max},
          {"pattern", pattern},
          {"description", "A string from 2^53 on."}};
}

/// Converts types to JSON Schema, and collects the schemas of the structs that they refer to.
class json_schema_writer {
 public:
  explicit json_schema_writer(openapi_node& schemas) : schemas_(schemas) {}

  /// Returns a reference to the schema of `type`. Equal names of different structs get a number.
  openapi_node refer_to(capnp::StructSchema type, bool is_input) {
    // Each struct is described only once in each direction.
    for (const auto& each : named_)
      if (each.type == type && each.is_input == is_input)
        return openapi_reference("schemas", each.name);

    // The display name is FILE:NAME, and two files may use the same name.
    const std::string_view full = type.getProto().getDisplayName().cStr();
    const auto stem = std::string{full.substr(full.rfind(':') + 1)} + (is_input ? "Input" : "");
    auto name = stem;
    for (int number = 2; schemas_.contains(name); ++number) name = stem + std::to_string(number);

    // Reserve the name before describing the fields, because the struct may contain itself.
    named_.push_back({type, is_input, name});
    schemas_[name] = nullptr;
    auto described = describe_struct(type, is_input);
    schemas_[name] = std::move(described);
    return openapi_reference("schemas", name);
  }

 private:
  struct named_struct {
    capnp::StructSchema type;
    bool is_input;
    std::string name;
  };

  openapi_node describe_struct(capnp::StructSchema type, bool is_input) {
    openapi_node out{{"type", "object"}, {"properties", openapi_node::object()}};
    std::string union_members;
    for (const auto field : type.getFields()) {
      const std::string name{json_format::name_of(field)};
      auto schema = describe_field(field, is_input);
      if (schema.is_null()) continue;  // The field has no JSON form.
      out["properties"][name] = std::move(schema);
      if (json_format::is_union_member(field))
        union_members += (union_members.empty() ? "" : ", ") + name;
      else if (!is_input && is_always_written(field))
        out["required"].push_back(name);
    }
    if (!union_members.empty()) out["description"] = "Has at most one of " + union_members + ".";
    if (is_input) out["additionalProperties"] = false;
    return out;
  }

  /// Returns true if every reply has `field`. The encoder omits only a null pointer without a
  /// default.
  static bool is_always_written(const capnp::StructSchema::Field& field) {
    const auto type = field.getType();
    const bool is_pointer = type.isText() || type.isData() || type.isList() || type.isStruct();
    return field.getProto().isGroup() || field.getProto().getSlot().getHadExplicitDefault() ||
           !is_pointer;
  }

  openapi_node describe_field(const capnp::StructSchema::Field& field, bool is_input) {
    using encoding = json_format::data_encoding;
    const auto type = field.getType();
    if (field.getProto().isGroup()) return describe_struct(type.asStruct(), is_input);

    // An annotation of the field can turn its bytes into hexadecimal or Base64 text.
    if (const auto coded = json_format::encoding_of(field);
        type.isData() && coded != encoding::plain)
      return {{"type", "string"},
              {"contentEncoding", coded == encoding::hex ? "base16" : "base64"}};

    // The active member of a union appears even if it is a null pointer.
    if (type.isStruct() && json_format::is_union_member(field))
      return {{"oneOf", {describe_type(type, is_input), openapi_node{{"type", "null"}}}}};
    return describe_type(type, is_input);
  }

  /// Returns null for an AnyPointer or an interface, which have no JSON form.
  openapi_node describe_type(capnp::Type type, bool is_input) {
    using kind = capnp::schema::Type;
    switch (type.which()) {
      case kind::VOID: return {{"type", "null"}};
      case kind::BOOL: return {{"type", "boolean"}};
      case kind::INT8: return integer_schema<std::int8_t>();
      case kind::INT16: return integer_schema<std::int16_t>();
      case kind::INT32: return integer_schema<std::int32_t>();
      case kind::UINT8: return integer_schema<std::uint8_t>();
      case kind::UINT16: return integer_schema<std::uint16_t>();
      case kind::UINT32: return integer_schema<std::uint32_t>();
      case kind::INT64: return wide_integer_schema(-json_format::number_max, "^-?[0-9]+$");
      case kind::UINT64: return wide_integer_schema(0, "^[0-9]+$");
      case kind::FLOAT32:
      case kind::FLOAT64:
        return openapi_node::parse(
            R"({"oneOf": [{"type": "number"}, {"type": "string", "enum": ["NaN", "Infinity", "-Infinity"]}]})");
      case kind::TEXT: return {{"type", "string"}};
      case kind::DATA:
        return openapi_node::parse(
            R"({"oneOf": [{"type": "string"}, {"type": "array", "items": {"type": "integer"}}], "description": "An array of bytes unless they are valid UTF-8."})");
      case kind::STRUCT: return refer_to(type.asStruct(), is_input);
      case kind::ENUM: {
        openapi_node out{{"type", "string"}};
        for (const auto each : type.asEnum().getEnumerants())
          out["enum"].push_back(json_format::name_of(each));
        return out;
      }
      case kind::LIST: {
        auto items = describe_type(type.asList().getElementType(), is_input);
        return items.is_null() ? items : openapi_node{{"type", "array"}, {"items", items}};
      }
      default: return {};
    }
  }

  openapi_node& schemas_;
  std::vector<named_struct> named_;
};

/// Fills `openapi_frame` with the paths of the services.
class openapi_writer {
 public:
  openapi_writer() {
    // The frame omits what would repeat: a parameter's name, and its type if that is a string.
    for (auto& [name, parameter] : document_["components"]["parameters"].items()) {
      parameter["name"] = name;
      parameter.emplace("schema", openapi_node{{"type", "string"}});
    }

    // Every error response has one of the same two bodies.
    const auto error = reply_schema<message::HttpError>();
    const auto outcome = reply_schema<message::HttpOutcome>();
    for (auto& [status, response] : document_["components"]["responses"].items())
      response["content"] = json_content({{"anyOf", {error, outcome}}});
  }

  /// Adds the public requests and the entity types of a service.
  void add(const service& described, bool is_on_each_node) {
    const auto path = "/api/v1/services/" + described.name() + "/";
    for (const auto& each : described.requests()) {
      if (each.is_internal) continue;
      const auto call = path + each.request.getShortDisplayName().cStr();
      if (each.run)
        add_call(call, each.request, each.reply, {});
      else  // A plain actor has no replication levels.
        add_post(call, each.request, each.reply, is_on_each_node ? names{"node"} : names{});
    }
    for (const auto& each : described.receivers())
      if (each.kind == detail::receiver_kind::entity) add_entity(path + each.name, each);
  }

  std::string finish(const std::string& program, const std::string& version) {
    document_["info"] = {{"title", program}, {"version", version.empty() ? "0" : version}};
    return document_.dump(2, ' ', false, openapi_node::error_handler_t::replace);
  }

 private:
  using names = std::vector<std::string>;

  template <class Document>
  openapi_node reply_schema() {
    return schemas_.refer_to(capnp::Schema::from<Document>(), false);
  }

  /// Returns the parameters `further`, followed by those that every call of an entity takes.
  static names with_caller(names further) {
    further.insert(further.end(), {"key", "Understudy-Caller", "Understudy-Groups"});
    return further;
  }

  void add_entity(const std::string& path, const detail::receiver_info& entity) {
    // The list of keys exists only as JSON.
    auto& list = add_operation(path, "get", capnp::Schema::from<message::KeyList>(),
                               {"prefix", "cursor", "limit"});
    list["responses"]["200"]["content"].erase(capnp_content_type);

    if (entity.public_state)
      add_watch(add_operation(path + "/{key}", "get", entity.state, {"key", "reads", "after"}));

    // Every public request has a POST. A read-only one also has a GET, which can be watched.
    for (const auto& each : entity.handlers) {
      if (!each.is_public) continue;
      const auto call = path + "/{key}/" + each.name();
      auto& post = add_call(call, each.request, each.reply, with_caller({}));
      auto query = with_caller({"request", "reads", "after"});
      if (each.request.findFieldByName("cursor") != nullptr) query.emplace_back("cursor");
      if (each.is_read_only) add_watch(add_operation(call, "get", each.reply, query));
      if (each.has_responder) add_late_reply(call, each.reply, post);
    }
  }

  /// Describes how a client follows a request that `post` has left open.
  void add_late_reply(const std::string& path, capnp::StructSchema reply, openapi_node& post) {
    post["responses"]["202"] = {
        {"description", "The request is open. A GET of the Location waits for the reply."},
        {"content", json_content(reply_schema<message::AcceptedRequest>())}};
    post["responses"]["410"] = {
        {"description", "The request was executed, and then cancelled. No reply will follow."},
        {"content", json_content(reply_schema<message::HttpOutcome>())}};

    // A GET resumes the wait, and so has the same responses as the POST.
    auto& resume = add_operation(path, "get", reply, with_caller({"id", "Prefer"}));
    resume["responses"] = post["responses"];

    // A DELETE may come too late, so its success has either the reply or the cancellation.
    auto& cancel = add_operation(path, "delete", reply, with_caller({"id", "Prefer"}));
    cancel["description"] = "Cancels an open request, and waits like a GET. Safe to repeat.";
    cancel["responses"]["202"] = post["responses"]["202"];
    auto& success = cancel["responses"]["200"];
    success["description"] = "The reply, or the outcome `cancelled` if there is no reply.";
    success["content"].update(json_content(
        {{"anyOf", {schemas_.refer_to(reply, false), reply_schema<message::HttpOutcome>()}}}));
  }

  /// Like add_post(), with the parameters of a replicated service.
  openapi_node& add_call(const std::string& path, capnp::StructSchema request,
                         capnp::StructSchema reply, names parameters) {
    parameters.insert(parameters.end(), {"acknowledge", "reads", "after", "Idempotency-Key",
                                         "Understudy-Retry-Age", "If-Match"});
    return add_post(path, request, reply, std::move(parameters));
  }

  openapi_node& add_post(const std::string& path, capnp::StructSchema request,
                         capnp::StructSchema reply, names parameters) {
    parameters.insert(parameters.end(), {"Prefer", "traceparent"});
    auto& operation = add_operation(path, "post", reply, parameters);
    operation["requestBody"] = {{"required", true},
                                {"content", json_content(schemas_.refer_to(request, true))}};
    operation["requestBody"]["content"][capnp_content_type] = openapi_node::object();
    return operation;
  }

  static void add_watch(openapi_node& operation) {
    operation["description"] =
        "With Accept: text/event-stream, sends this reply as an event after each change. A watch "
        "takes neither `reads` nor `after`.";
  }

  openapi_node& add_operation(const std::string& path, const std::string& method,
                              capnp::StructSchema reply, const names& parameters) {
    auto& operation = document_["paths"][path][method];

    // Code generators name their functions after the id, so it must be an identifier.
    auto id = method + path.substr(std::string_view{"/api/v1/services"}.size());
    std::erase_if(id, [](char c) { return c == '{' || c == '}'; });
    std::ranges::replace(id, '/', '_');
    operation["operationId"] = id;

    for (const auto& each : parameters)
      operation["parameters"].push_back(openapi_reference("parameters", each));

    // Besides its reply, each operation has all error responses of the frame.
    operation["responses"]["200"] = {{"description", "The reply."},
                                     {"content", json_content(schemas_.refer_to(reply, false))}};
    operation["responses"]["200"]["content"][capnp_content_type] = openapi_node::object();
    for (const auto& [status, response] : document_["components"]["responses"].items())
      operation["responses"][status] = openapi_reference("responses", status);
    return operation;
  }

  openapi_node document_ = openapi_node::parse(openapi_frame);
  json_schema_writer schemas_{document_["components"]["schemas"]};
};

}  // namespace

std::string openapi_document(const std::string& program, const std::string& version,
                             const std::vector<service>& services,
                             const std::vector<service>& each_node_actors) {
  openapi_writer writer;
  for (const auto& each : services)
    writer.add(each, std::ranges::count(each_node_actors, each.name(), &service::name) > 0);
  return writer.finish(program, version);
}

}  // namespace understudy
