#include "actors/testkit/lab/workload_file.hpp"

#include "messages/text.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <algorithm>
#include <charconv>
#include <string_view>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy::compare {

namespace {

/// A JSON request body with placeholders such as {1..200}. render() replaces each placeholder with
/// a random number from the range.
class body_template {
 public:
  explicit body_template(std::string_view text) {
    std::size_t from = 0;
    for (auto position = text.find('{'); position != text.npos;
         position = text.find('{', position + 1)) {
      range found;
      const auto end = read_range(text.substr(position), found);
      // Most braces belong to the JSON text, and start no placeholder.
      if (end == 0) continue;
      found.prefix = text.substr(from, position - from);
      ranges_.push_back(std::move(found));
      from = position + end;
    }
    suffix_ = text.substr(from);
  }

  std::string render(random_source& random) const {
    std::string text;
    for (const auto& each : ranges_)
      text += each.prefix + std::to_string(random.between(each.min, each.max));
    return text + suffix_;
  }

 private:
  struct range {
    /// The literal text between the previous placeholder and this one.
    std::string prefix;
    std::uint64_t min = 0, max = 0;
  };

  /// Parses a placeholder such as "{1..200}" at the start of `text` into `out`. Returns the length
  /// of the placeholder, or 0 if `text` does not start with a placeholder.
  static std::size_t read_range(std::string_view text, range& out) {
    const auto* end = text.data() + text.size();
    const auto low = std::from_chars(text.data() + 1, end, out.min);
    if (low.ec != std::errc{} || !std::string_view{low.ptr, end}.starts_with("..")) return 0;
    const auto high = std::from_chars(low.ptr + 2, end, out.max);
    const bool is_closed = high.ec == std::errc{} && high.ptr != end && *high.ptr == '}';
    if (!is_closed || out.max < out.min) return 0;
    return static_cast<std::size_t>(high.ptr + 1 - text.data());
  }

  std::vector<range> ranges_;
  std::string suffix_;
};

/// Returns the names of the requests of `target`, for an error message.
std::string request_names(const service& target) {
  std::string names;
  for (const auto& each : target.requests())
    names += (names.empty() ? "" : ", ") + std::string{each.request.getShortDisplayName().cStr()};
  return names;
}

using body_generator = decltype(workload::request_spec::fill);

/// Returns the generator for the key `body`, which must be the JSON form of `schema`.
body_generator read_body(const toml_reader& reader, capnp::StructSchema schema) {
  const body_template body{reader.string("body")};
  const auto fill = [body, schema](capnp::AnyPointer::Builder out, random_source& random) {
    return from_json(body.render(random), out.initAs<capnp::DynamicStruct>(schema));
  };

  // Render the body once now, so that an error names the line in the file.
  sim::random_stream trial_random{1};
  capnp::MallocMessageBuilder trial;
  if (const auto filled = fill(trial.getRoot<capnp::AnyPointer>(), trial_random); !filled)
    reader.fail("body", filled.error().text);
  // The trial above validated the body. Later bodies differ only in the random numbers.
  return [fill](capnp::AnyPointer::Builder out, random_source& random) { (void)fill(out, random); };
}

unsigned read_share(const toml_reader& reader) {
  return static_cast<unsigned>(reader.integer_or("share", 1, 1'000'000, 1));
}

/// Reads the call of an entity, or the read of an entity's state if the table has no `request`.
workload::request_spec read_entity_call(const toml_reader& reader, const service& target) {
  reader.allow_only({"entity", "key", "request", "body", "share"});

  // Find the entity type and the template of its key.
  const auto name = reader.string("entity");
  const auto entity = std::ranges::find(target.receivers(), name, &detail::receiver_info::name);
  if (entity == target.receivers().end() || entity->kind != detail::receiver_kind::entity)
    reader.fail("entity", target.name() + " has no entity type " + name);
  const body_template key{reader.string("key")};
  if (reader.string("key").empty()) reader.fail("key", "the key of an entity must not be empty");

  // Like a client, the workload reaches only public requests and a public state.
  const detail::handler_info* handler = nullptr;
  if (reader.has("request")) {
    handler = entity->find_public(reader.string("request"));
    if (handler == nullptr)
      reader.fail("request", name + " has no public request " + reader.string("request"));
  } else if (!entity->public_state) {
    reader.fail("entity", "the state of " + name + " is private; name a request");
  }

  // Without a handler, the request has the type 0, which asks for the entity's state.
  const auto type = handler ? handler->type() : 0;
  const auto body = handler ? read_body(reader, handler->request) : nullptr;
  const bool is_write = handler && !handler->is_read_only;
  return {capnp::typeId<understudy::message::Invoke>(),
          is_write ? request_record::kind::write : request_record::kind::read, read_share(reader),
          [name, key, type, body](capnp::AnyPointer::Builder out, random_source& random) {
            auto call = out.initAs<understudy::message::Invoke>();
            call.setEntity(name);
            call.setKey(data_of(key.render(random)));
            call.setType(type);
            if (body) body(call.getBody(), random);
          }};
}

/// Reads one `[[ask]]` table, which names either an entity or a request of the service.
workload::request_spec read_request_spec(const toml_reader& reader, const service& target) {
  if (reader.has("entity") || target.requests().empty()) return read_entity_call(reader, target);
  reader.allow_only({"request", "body", "reads", "share"});
  const auto name = reader.string("request");
  const auto* type = target.find(std::string_view{name});
  if (type == nullptr)
    reader.fail("request", target.name() + " has no request " + name + "; its requests are " +
                               request_names(target));
  return {
      type->id,
      reader.boolean_or("reads", false) ? request_record::kind::read : request_record::kind::write,
      read_share(reader), read_body(reader, type->request)};
}

}  // namespace

workload read_workload(const toml_reader& reader, const service& target) {
  workload result;
  for (const auto& each : reader.elements_of("ask")) result.add(read_request_spec(each, target));
  return result;
}

}  // namespace understudy::compare
