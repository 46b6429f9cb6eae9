#include "runtime/core/config/variables.hpp"

#include "runtime/core/config/program_state.hpp"

#include <algorithm>
#include <cstdlib>

namespace understudy {

namespace {

bool is_variable_name(std::string_view name) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return !name.empty() && !is_digit(name.front()) && std::ranges::all_of(name, [&](char c) {
    return is_digit(c) || c == '_' || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
  });
}

failure malformed_reference() {
  return {errc::invalid_config,
          "a variable is written as ${NAME} or ${NAME:-default}, without nesting; write $${ for a "
          "literal ${"};
}

/// Returns the value of `reference`, which is the text between the braces.
result<std::string> value_of_reference(std::string_view reference) {
  const auto separator = reference.find(":-");
  const std::string name{reference.substr(0, separator)};
  if (!is_variable_name(name) || reference.find("${") != reference.npos)
    return malformed_reference();
  const char* found = find_variable(name);
  const std::string value = found == nullptr ? "" : found;
  const auto subject = "the environment variable " + name;
  if (std::ranges::any_of(value, [](unsigned char c) { return c < ' '; }))
    return failure{errc::invalid_config,
                   subject + " contains a control character, such as a line break; remove it"};
  if (!value.empty()) return value;
  if (separator != reference.npos) return std::string{reference.substr(separator + 2)};
  return failure{errc::not_found, subject + (found == nullptr ? " is not set" : " is empty") +
                                      "; set it, or write ${" + name + ":-default}"};
}

}  // namespace

result<std::string> expand_variables(std::string_view text) {
  std::string expanded;
  while (!text.empty()) {
    if (text.starts_with("$${")) {
      expanded += "${";
      text.remove_prefix(3);
    } else if (text.starts_with("${")) {
      const auto end = text.find('}');
      if (end == text.npos) return malformed_reference();
      const auto value = value_of_reference(text.substr(2, end - 2));
      if (!value) return value.error();
      expanded += *value;
      text.remove_prefix(end + 1);
    } else {
      expanded += text.front();
      text.remove_prefix(1);
    }
  }
  return expanded;
}

}  // namespace understudy
