#include "runtime/core/config/variables.hpp"

#include "runtime/core/config/program_state.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <mutex>

namespace understudy {

namespace {

/// Returns true if `name` is a valid name for a variable of a POSIX shell.
bool is_variable_name(std::string_view name) {
  if (name.empty() || is_ascii_digit(name.front())) return false;
  return std::ranges::all_of(name, [](char c) { return is_ascii_alnum(c) || c == '_'; });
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

/// The values that the process has taken from its environment for the program's own tables.
class secret_list {
 public:
  /// Returns the list, which is never destroyed, because a node may outlive main().
  static secret_list& of_process() {
    static auto& list = *new secret_list;
    return list;
  }

  void add(const std::string& value, std::string reference) {
    const std::lock_guard lock{mutex_};
    references_.try_emplace(value, std::move(reference));
  }

  std::string conceal(std::string text) const {
    const std::lock_guard lock{mutex_};
    // A value may begin with another, so the longer one, which sorts later, goes first.
    for (auto each = references_.rbegin(); each != references_.rend(); ++each)
      replace(text, each->first, each->second);
    return text;
  }

 private:
  /// A shorter value, such as "eu", also occurs by chance inside the words of a message.
  static constexpr std::size_t distinct_size_min = 8;

  static void replace(std::string& text, const std::string& value, const std::string& reference) {
    const auto is_letter_at = [&text](std::size_t index) {
      return index < text.size() && is_ascii_alnum(text[index]);
    };
    for (auto at = text.find(value); at != text.npos; at = text.find(value, at)) {
      const bool is_inside_word =
          (at > 0 && is_letter_at(at - 1)) || is_letter_at(at + value.size());
      if (is_inside_word && value.size() < distinct_size_min) {
        ++at;
        continue;
      }
      text.replace(at, value.size(), reference);
      at += reference.size();
    }
  }

  mutable std::mutex mutex_;
  std::map<std::string, std::string> references_;  ///< By value.
};

result<std::string> value_of_secret(std::string_view reference) {
  const std::string name{reference.substr(0, reference.find(":-"))};
  if (is_variable_name(name) && name != reference)
    return failure{errc::invalid_config,
                   "a variable in a table of the program has no default; write ${" + name + "}"};

  const auto value = value_of_reference(reference);
  if (value) secret_list::of_process().add(*value, "${" + name + "}");
  if (value || value.error().code != errc::not_found) return value;
  return failure{errc::not_found, "the environment variable " + name +
                                      " is not set or is empty; set it on each node"};
}

result<std::string> refuse_reference(std::string_view reference) {
  return failure{errc::invalid_config,
                 "refers to ${" + std::string{reference} +
                     "}, but the program reads this key without with_variables(); write the value "
                     "itself, or $${ for a literal ${"};
}

/// Returns `text` with each reference replaced by what `value_of` returns for it.
result<std::string> replace_references(std::string_view text,
                                       result<std::string> (*value_of)(std::string_view)) {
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
      const auto value = value_of(text.substr(2, end - 2));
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

}  // namespace

result<std::string> expand_variables(std::string_view text) {
  return replace_references(text, value_of_reference);
}

result<std::string> expand_secret(std::string_view text) {
  auto expanded = replace_references(text, value_of_secret);
  // With "x${PIN}x", a short value would be inside a word, so the whole string counts too.
  const bool has_reference = !refuse_variables(text);
  if (expanded && has_reference) secret_list::of_process().add(*expanded, std::string{text});
  return expanded;
}

result<std::string> refuse_variables(std::string_view text) {
  return replace_references(text, refuse_reference);
}

std::string conceal_secrets(std::string text) {
  return secret_list::of_process().conceal(std::move(text));
}

}  // namespace understudy
