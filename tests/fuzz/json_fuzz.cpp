// Differential fuzz target for the JSON decoder and encoder. The decoder must accept the same
// syntax as a second parser, and a Reader must show the values that the second parser has found.
// Whatever the encoder writes must be accepted as a request, and must give the same values again.
#include "runtime/core/json/json.hpp"
#include "runtime/core/json/json_document.hpp"
#include "runtime/core/json/json_format.hpp"
#include "tests/fuzz/reference_json.hpp"

#include <capnp/message.h>
#include <kj/debug.h>

#include <cmath>
#include <cstdint>

#include "tests/runtime/core/json/json_test.capnp.h"

namespace {

namespace us = understudy;
using json_test::Everything;
using nlohmann::json;

std::string bytes_of(const json& value) {
  if (value.is_string()) return value;
  std::string bytes;
  for (const auto& each : value) bytes += static_cast<char>(each.get<int>());
  return bytes;
}

bool shows_float(double value, bool is_single, const json& expected) {
  auto number = expected.is_string() ? std::strtod(bytes_of(expected).c_str(), nullptr)
                                     : expected.get<double>();
  if (is_single) number = static_cast<float>(number);
  return std::isnan(number) ? std::isnan(value)
                            : value == number && std::signbit(value) == std::signbit(number);
}

bool shows(const capnp::DynamicValue::Reader& value, capnp::Type type, const json& expected);

bool shows_struct(capnp::DynamicStruct::Reader value, const json& expected) {
  std::size_t matched = 0;
  for (const auto field : value.getSchema().getFields()) {
    const auto member = expected.find(us::json_format::name_of(field));
    if (member == expected.end()) continue;
    ++matched;
    // get() throws for a member of a union that is not selected.
    if (us::json_format::encoding_of(field) == us::json_format::data_encoding::plain &&
        !shows(value.get(field), field.getType(), *member))
      return false;
  }
  return matched == expected.size();
}

/// Returns true if `value` has everything that the second parser has found in `expected`.
bool shows(const capnp::DynamicValue::Reader& value, capnp::Type type, const json& expected) {
  using kind = capnp::DynamicValue;
  switch (value.getType()) {
    case kind::BOOL: return value.as<bool>() == expected.get<bool>();
    case kind::INT:
      return value.as<std::int64_t>() ==
             (expected.is_string() ? std::stoll(bytes_of(expected)) : expected.get<long long>());
    case kind::UINT:
      return value.as<std::uint64_t>() == (expected.is_string() ? std::stoull(bytes_of(expected))
                                                                : expected.get<std::uint64_t>());
    case kind::FLOAT: return shows_float(value.as<double>(), type.isFloat32(), expected);
    case kind::TEXT:
    case kind::DATA: {
      const auto bytes = value.as<capnp::Data>();
      return std::string(bytes.begin(), bytes.end()) == bytes_of(expected);
    }
    case kind::ENUM: {
      const auto number = value.as<capnp::DynamicEnum>().getRaw();
      if (expected.is_number()) return expected == number;
      return us::json_format::name_of(type.asEnum().getEnumerants()[number]) == bytes_of(expected);
    }
    case kind::LIST: {
      const auto list = value.as<capnp::DynamicList>();
      for (unsigned i = 0; i < list.size(); ++i)
        if (!shows(list[i], type.asList().getElementType(), expected.at(i))) return false;
      return expected.is_array() && list.size() == expected.size();
    }
    case kind::STRUCT: return shows_struct(value.as<capnp::DynamicStruct>(), expected);
    default: return expected.is_null();
  }
}

void check_round_trip(Everything::Reader value) {
  const auto reply = us::to_json(value);
  const auto reference = us::fuzz::parse_reference_json(reply);
  KJ_ASSERT(reference.has_value() && shows_struct(value, reference->root), reply);
  capnp::MallocMessageBuilder memory;
  auto request = memory.initRoot<Everything>();
  // A reply spells out the groups of the innermost struct, which adds one level.
  const auto unknown =
      reference->depth > 32 ? us::unknown_fields::skip : us::unknown_fields::reject;
  KJ_ASSERT(!!us::from_json(reply, request, unknown), reply);
  KJ_ASSERT(us::to_json(request.asReader()) == reply, reply);
}

void check_as_request(std::string_view text) {
  const auto reference = us::fuzz::parse_reference_json(text);
  const bool is_valid = reference && reference->depth <= 32;
  KJ_ASSERT(!!us::json_document::parse(text, 32) == is_valid);
  capnp::MallocMessageBuilder memory;
  auto request = memory.initRoot<Everything>();
  if (!us::from_json(text, request, us::unknown_fields::reject)) return;
  KJ_ASSERT(is_valid && !reference->has_repeated_name);
  KJ_ASSERT(shows_struct(request.asReader(), reference->root));
  check_round_trip(request);
}

/// Uses the input as the bytes of a reply's fields, which reaches values that no request has.
void check_as_reply(std::string_view bytes) {
  capnp::MallocMessageBuilder memory;
  auto reply = memory.initRoot<Everything>();
  auto numbers = capnp::AnyStruct::Builder{kj::cp(reply)}.getDataSection().asChars();
  bytes.remove_prefix(bytes.copy(numbers.begin(), numbers.size()));
  reply.getPay().setCash(static_cast<std::uint32_t>(bytes.size()));
  bytes.copy(reply.initText(static_cast<unsigned>(bytes.size())).begin(), bytes.size());
  const auto data = reply.asReader().getText().asBytes();
  reply.setData(data);
  reply.setBase64(data);
  reply.setHex(data);
  check_round_trip(reply);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  check_as_request(input);
  check_as_reply(input);
  return 0;
}
