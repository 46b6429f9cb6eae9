#include "apps/lab/compare/workload_file.hpp"

#include "runtime/json/json.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <charconv>
#include <string_view>
#include <utility>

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
    if (high.ec != std::errc{} || high.ptr == end || *high.ptr != '}' || out.max < out.min)
      return 0;
    return static_cast<std::size_t>(high.ptr + 1 - text.data());
  }

  std::vector<range> ranges_;
  std::string suffix_;
};

std::string request_names(const service& target) {
  std::string names;
  for (const auto& each : target.requests())
    names += (names.empty() ? "" : ", ") + std::string{each.request.getShortDisplayName().cStr()};
  return names;
}

workload::request_spec read_request_spec(const toml_reader& reader, const service& target) {
  reader.allow_only({"request", "body", "reads", "share"});
  const auto name = reader.string("request");
  const auto* type = target.find(std::string_view{name});
  if (type == nullptr)
    reader.fail("request", target.name() + " has no request " + name + "; its requests are " +
                               request_names(target));
  const body_template body{reader.string("body")};
  const auto fill = [body, schema = type->request](capnp::AnyPointer::Builder out,
                                                   random_source& random) {
    return from_json(body.render(random), out.initAs<capnp::DynamicStruct>(schema));
  };
  sim::random_stream trial_random{1};
  capnp::MallocMessageBuilder trial;
  if (const auto filled = fill(trial.getRoot<capnp::AnyPointer>(), trial_random); !filled)
    reader.fail("body", filled.error().text);
  return {
      type->id,
      reader.boolean_or("reads", false) ? request_record::kind::read : request_record::kind::write,
      static_cast<unsigned>(reader.integer_or("share", 1, 1'000'000, 1)),
      [fill](capnp::AnyPointer::Builder out, random_source& random) {
        // The trial above validated the body. Later bodies differ only in the random numbers.
        (void)fill(out, random);
      }};
}

}  // namespace

workload read_workload(const toml_reader& reader, const service& target) {
  workload result;
  for (const auto& each : reader.elements_of("ask")) result.add(read_request_spec(each, target));
  return result;
}

}  // namespace understudy::compare
