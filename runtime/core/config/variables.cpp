#include "runtime/core/config/variables.hpp"

#include "runtime/core/config/program_state.hpp"

#include <algorithm>
#include <cstdlib>

namespace understudy {

namespace {

/// Returns true if `name` is a valid name for a variable of a POSIX shell.
bool is_variable_name(std::string_view name) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  if (name.empty() || is_digit(name.front())) return false;
  return std::ranges::all_of(name, [&](char c) { return is_letter(c) || is_digit(c) || c == '_'; });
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
  // A value from a file often ends with a line break, which would silently become part of a name.
  if (std::ranges::any_of(value, [](unsigned char c) { return c < ' '; }))
    return failure{errc::invalid_config,
                   subject + " contains a control character, such as a line break; remove it"};

  // As in a shell, `:-` treats an empty variable like an unset one.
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
      // The escape comes first, because it contains the start of a reference.
      expanded += "${";
      text.remove_prefix(3);
    } else if (text.starts_with("${")) {
      // The value is appended as it is, and never searched for further references.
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
