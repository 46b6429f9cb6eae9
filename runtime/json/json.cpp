#include "runtime/json/json.hpp"

#include "runtime/json/json_diagnostics.hpp"

#include <capnp/compat/json.h>
#include <kj/encoding.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <map>
#include <optional>
#include <tuple>

namespace understudy {

namespace {

using capnp::JsonCodec;
using capnp::JsonValue;

/// 2^53. From this magnitude on, a JSON number may have been rounded from a different integer.
constexpr double exact_integer_limit = 9007199254740992.0;

// JsonValue stores numbers only as doubles. To keep all 64 bits, the encoder stores the digits as
// the function name of a `call` value (an extension of JSON), and write_json() prints that name
// verbatim.
template <class Integer>
class integer_handler final : public JsonCodec::Handler<Integer> {
  void encode(const JsonCodec&, Integer input, JsonValue::Builder output) const override {
    output.initCall().setFunction(std::to_string(input));
  }

  Integer decode(const JsonCodec&, JsonValue::Reader input) const override {
    return input.isString() ? from_text(input.getString()) : from_number(input);
  }

  static Integer from_text(capnp::Text::Reader text) {
    Integer value = 0;
    auto [end, error] = std::from_chars(text.begin(), text.end(), value);
    KJ_REQUIRE(error == std::errc{} && end == text.end() && text.size() > 0, "not a 64-bit integer",
               text);
    return value;
  }

  static Integer from_number(JsonValue::Reader input) {
    KJ_REQUIRE(input.isNumber(), "must be an integer");
    auto number = input.getNumber();
    KJ_REQUIRE(std::trunc(number) == number, "must be an integer", number);
    KJ_REQUIRE(std::abs(number) < exact_integer_limit, "write integers beyond 2^53 as strings",
               number);
    KJ_REQUIRE(number >= 0 || std::numeric_limits<Integer>::is_signed, "must not be negative",
               number);
    return static_cast<Integer>(number);
  }
};

class data_handler final : public JsonCodec::Handler<capnp::Data> {
  void encode(const JsonCodec&, capnp::Data::Reader input,
              JsonValue::Builder output) const override {
    auto text = input.asChars();
    if (!kj::encodeUtf16(text).hadErrors) {
      auto string = output.initString(static_cast<unsigned>(text.size()));
      std::copy(text.begin(), text.end(), string.begin());
      return;
    }
    auto array = output.initArray(static_cast<unsigned>(input.size()));
    for (unsigned i = 0; i < input.size(); ++i) array[i].setNumber(input[i]);
  }

  capnp::Orphan<capnp::Data> decode(const JsonCodec&, JsonValue::Reader input,
                                    capnp::Orphanage orphanage) const override {
    if (input.isString()) {
      auto text = input.getString();
      return orphanage.newOrphanCopy(capnp::Data::Reader{text.asBytes()});
    }
    KJ_REQUIRE(input.isArray(), "must be a string or an array of bytes");
    auto array = input.getArray();
    auto data = orphanage.newOrphan<capnp::Data>(array.size());
    for (unsigned i = 0; i < array.size(); ++i) {
      KJ_REQUIRE(array[i].isNumber(), "must be a byte");
      auto number = array[i].getNumber();
      KJ_REQUIRE(number >= 0 && number <= 255 && std::trunc(number) == number, "must be a byte",
                 number);
      data.get()[i] = static_cast<kj::byte>(number);
    }
    return data;
  }
};

class codec {
 public:
  codec(capnp::StructSchema schema, unknown_fields unknown, capnp::HasMode written) {
    json_.setHasMode(written);
    json_.addTypeHandler(signed_);
    json_.addTypeHandler(unsigned_);
    json_.addTypeHandler(data_);
    json_.handleByAnnotation(schema);
    json_.setRejectUnknownFields(unknown == unknown_fields::reject);
    json_.setMaxNestingDepth(32);
  }

  const JsonCodec& json() const { return json_; }

 private:
  integer_handler<std::int64_t> signed_;
  integer_handler<std::uint64_t> unsigned_;
  data_handler data_;
  JsonCodec json_;
};

/// Returns the calling thread's codec for `schema`. Building a codec takes longer than converting a
/// small message. All schemas are compiled in, so the cache is bounded.
const JsonCodec& codec_for(capnp::StructSchema schema, unknown_fields unknown,
                           capnp::HasMode written = capnp::HasMode::NON_NULL) {
  thread_local std::map<std::tuple<std::uint64_t, unknown_fields, capnp::HasMode>, codec> codecs;
  return codecs.try_emplace({schema.getProto().getId(), unknown, written}, schema, unknown, written)
      .first->second.json();
}

/// The size of the first segment of a JsonValue. The default would clear 8 KiB for each message.
constexpr unsigned json_segment_words = 128;

void write_name(const JsonCodec& json, capnp::Text::Reader name, std::string& out) {
  if (std::ranges::all_of(name, [](char c) { return c >= '0' && c <= 'z' && c != '\\'; }))
    out.append("\"").append(name.cStr()).append("\"");
  else
    out += json.encode(name).cStr();
}

void write_json(const JsonCodec& json, JsonValue::Reader value, std::string& out);

void write_array(const JsonCodec& json, capnp::List<JsonValue>::Reader values, std::string& out) {
  out += '[';
  for (unsigned i = 0; i < values.size(); ++i) {
    if (i > 0) out += ',';
    write_json(json, values[i], out);
  }
  out += ']';
}

void write_object(const JsonCodec& json, capnp::List<JsonValue::Field>::Reader fields,
                  std::string& out) {
  out += '{';
  for (unsigned i = 0; i < fields.size(); ++i) {
    if (i > 0) out += ',';
    write_name(json, fields[i].getName(), out);
    out += ':';
    write_json(json, fields[i].getValue(), out);
  }
  out += '}';
}

void write_json(const JsonCodec& json, JsonValue::Reader value, std::string& out) {
  switch (value.which()) {
    case JsonValue::ARRAY: return write_array(json, value.getArray(), out);
    case JsonValue::OBJECT: return write_object(json, value.getObject(), out);
    case JsonValue::CALL: out += value.getCall().getFunction().cStr(); return;
    default: {
      auto text = json.encodeRaw(value);
      out.append(text.begin(), text.end());
    }
  }
}

/// Replaces each invalid UTF-8 sequence by U+FFFD, because one such sequence would make a client
/// reject the whole document.
std::string repair_utf8(std::string json) {
  if (std::ranges::all_of(json, [](char c) { return (c & 0x80) == 0; })) return json;
  auto code_points = kj::encodeUtf32({json.data(), json.size()});
  if (!code_points.hadErrors) return json;
  for (auto& each : code_points)
    if ((each >= 0xd800 && each <= 0xdfff) || each > 0x10ffff) each = 0xfffd;
  return kj::decodeUtf32(code_points).cStr();
}

std::optional<unsigned> parse_hex4(std::string_view text) {
  unsigned value = 0;
  if (text.size() < 4) return std::nullopt;
  auto [end, error] = std::from_chars(text.data(), text.data() + 4, value, 16);
  if (error != std::errc{} || end != text.data() + 4) return std::nullopt;
  return value;
}

// Decodes the Unicode escape or surrogate pair at the start of `text`. Returns the code point and
// the length of the escape, or nullopt if `text` starts with no valid escape. A lone surrogate
// becomes U+FFFD.
std::optional<std::pair<char32_t, std::size_t>> decode_unicode_escape(std::string_view text) {
  if (!text.starts_with("\\u")) return std::nullopt;
  auto first = parse_hex4(text.substr(2));
  if (!first) return std::nullopt;
  if (*first < 0xd800 || *first > 0xdfff) return std::pair<char32_t, std::size_t>{*first, 6};
  auto rest = text.substr(6);
  auto second = rest.starts_with("\\u") ? parse_hex4(rest.substr(2)) : std::nullopt;
  if (*first < 0xdc00 && second && *second >= 0xdc00 && *second <= 0xdfff)
    return std::pair<char32_t, std::size_t>{
        0x10000 + ((*first - 0xd800) << 10) + (*second - 0xdc00), 12};
  return std::pair<char32_t, std::size_t>{0xfffd, 6};
}

// Replaces non-ASCII Unicode escapes with UTF-8. JsonCodec 0.9 decodes such an escape to a single
// byte, which is invalid UTF-8. Valid JSON has backslashes only inside strings, so the scan need
// not track quotes.
std::string expand_unicode_escapes(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    auto plain = std::min(text.find('\\'), text.size());
    out += text.substr(0, plain);
    text.remove_prefix(plain);
    auto escaped = decode_unicode_escape(text);
    if (escaped && escaped->first >= 0x80) {
      auto utf8 = kj::decodeUtf32(kj::arrayPtr(&escaped->first, 1));
      out.append(utf8.begin(), utf8.size());
      text.remove_prefix(escaped->second);
    } else {
      out += text.substr(0, 2);
      text.remove_prefix(std::min<std::size_t>(2, text.size()));
    }
  }
  return out;
}

std::string one_line(const kj::Exception& e) {
  std::string text{e.getDescription().cStr()};
  for (auto& c : text)
    if (c == '\n') c = ' ';
  return text;
}

/// Parses `text` into `out`, and leaves the syntax tree in `tree`.
status decode_json(std::string_view text, JsonValue::Builder tree,
                   capnp::DynamicStruct::Builder out, unknown_fields unknown) {
  if (kj::encodeUtf16({text.data(), text.size()}).hadErrors)
    return failure{errc::invalid_config, "the text is not UTF-8"};
  try {
    const auto& json = codec_for(out.getSchema(), unknown);
    auto plain = expand_unicode_escapes(text);
    json.decodeRaw({plain.data(), plain.size()}, tree);
    json.decode(tree.asReader(), out);
    return done{};
  } catch (const kj::Exception& e) {
    const auto diagnosis = diagnose_json(text, out.getSchema());
    return failure{errc::invalid_config, diagnosis.empty() ? one_line(e) : diagnosis};
  }
}

}  // namespace

std::string to_json(capnp::DynamicStruct::Reader value, capnp::HasMode written) {
  const auto& json = codec_for(value.getSchema(), unknown_fields::reject, written);
  capnp::MallocMessageBuilder arena{json_segment_words};
  auto root = arena.initRoot<JsonValue>();
  json.encode(capnp::DynamicValue::Reader{value}, value.getSchema(), root);
  std::string out;
  write_json(json, root, out);
  return repair_utf8(std::move(out));
}

std::string to_json(std::string_view text) {
  JsonCodec json;
  auto quoted = json.encode(capnp::Text::Reader{kj::heapString(text.data(), text.size())});
  return repair_utf8({quoted.begin(), quoted.size()});
}

status from_json(std::string_view text, capnp::DynamicStruct::Builder out, unknown_fields unknown) {
  capnp::MallocMessageBuilder arena{json_segment_words};
  return decode_json(text, arena.initRoot<JsonValue>(), out, unknown);
}

status request_from_json(std::string_view text, const service::request_type& type,
                         capnp::MessageBuilder& out) {
  capnp::MallocMessageBuilder arena{json_segment_words};
  auto tree = arena.initRoot<JsonValue>();
  auto decoded = decode_json(text, tree, out.initRoot<capnp::DynamicStruct>(type.request),
                             unknown_fields::reject);
  if (!decoded) return decoded;
  auto missing = find_missing_key_field(tree, type, out.getRoot<capnp::AnyPointer>().asReader());
  if (missing.empty()) return done{};
  return failure{errc::invalid_config, std::move(missing)};
}

}  // namespace understudy
