#include "actors/compare/workload_file.hpp"

#include "actors/app/admin/json.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <charconv>
#include <string_view>
#include <utility>

namespace us::compare {

namespace {

/// Text with ranges in it, cut at them.
class pattern {
 public:
  explicit pattern(std::string_view text) {
    std::size_t from = 0;
    for (auto at = text.find('{'); at != text.npos; at = text.find('{', at + 1)) {
      range found;
      const auto end = read_range(text.substr(at), found);
      if (end == 0) continue;
      found.before = text.substr(from, at - from);
      ranges_.push_back(std::move(found));
      from = at + end;
    }
    suffix_ = text.substr(from);
  }

  std::string fill(random_source& chance) const {
    std::string text;
    for (const auto& each : ranges_)
      text += each.before + std::to_string(chance.between(each.least, each.most));
    return text + suffix_;
  }

 private:
  struct range {
    std::string before;
    std::uint64_t least = 0, most = 0;
  };

  /// "{1..200}" at the text's front: its length; 0: it is something else.
  static std::size_t read_range(std::string_view text, range& into) {
    const auto* end = text.data() + text.size();
    const auto least = std::from_chars(text.data() + 1, end, into.least);
    if (least.ec != std::errc{} || !std::string_view{least.ptr, end}.starts_with("..")) return 0;
    const auto most = std::from_chars(least.ptr + 2, end, into.most);
    if (most.ec != std::errc{} || most.ptr == end || *most.ptr != '}' || into.most < into.least)
      return 0;
    return static_cast<std::size_t>(most.ptr + 1 - text.data());
  }

  std::vector<range> ranges_;
  std::string suffix_;
};

std::string names_of(const service& of) {
  std::string names;
  for (const auto& each : of.requests())
    names += (names.empty() ? "" : ", ") + std::string{each.request.getShortDisplayName().cStr()};
  return names;
}

workload::question read_question(const toml_reader& from, const service& of) {
  from.allow({"request", "body", "reads", "share"});
  const auto name = from.text("request");
  const auto* type = of.find(std::string_view{name});
  if (type == nullptr)
    from.fail("request", of.name() + " has no request " + name + "; it has " + names_of(of));
  const pattern body{from.text("body")};
  const auto fill = [body, schema = type->request](capnp::AnyPointer::Builder into,
                                                   random_source& chance) {
    return from_json(body.fill(chance), into.initAs<capnp::DynamicStruct>(schema));
  };
  sim::random_stream any{1};
  capnp::MallocMessageBuilder tried;
  if (const auto made = fill(tried.getRoot<capnp::AnyPointer>(), any); !made)
    from.fail("body", made.error().text);
  return {type->id,
          from.boolean_or("reads", false) ? seen_request::kind::read : seen_request::kind::write,
          static_cast<unsigned>(from.integer_or("share", 1, 1'000'000, 1)),
          [fill](capnp::AnyPointer::Builder into, random_source& chance) {
            (void)fill(into, chance);  // as above: only numbers differ
          }};
}

}  // namespace

workload read_workload(const toml_reader& from, const service& of) {
  workload all;
  for (const auto& each : from.elements_of("ask")) all.add(read_question(each, of));
  return all;
}

}  // namespace us::compare
