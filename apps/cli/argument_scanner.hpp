#pragma once
/// Prepares a command line for CLI11, and refuses the mistakes that CLI11 would let pass.
///
/// An unset shell variable must never widen an action. With `--key "$KEY"` it gives an empty value,
/// and with `--key $KEY --discard`, CLI11 would take `--discard` for the key.
///
/// The class has no source file, because every file that includes CLI11 is slow to compile.

#include <CLI/CLI.hpp>

#include <algorithm>
#include <cctype>
#include <map>
#include <string>
#include <vector>

namespace understudy {

class argument_scanner {
 public:
  /// Selects `action` if the command line names its command, but no action.
  void set_default_action(const CLI::App* action) { defaults_[action->get_parent()] = action; }
  /// Stores the positional arguments of `action` in `words`, exactly as they were typed. CLI11 only
  /// counts them, because it would take the key `[a,b]` for two words.
  void collect_words(const CLI::App* action, std::vector<std::string>& words) {
    words_[action] = &words;
  }

  /// Returns `arguments`, which exclude the program's name, with the action right after the
  /// command. Throws CLI::ParseError.
  std::vector<std::string> scan(const CLI::App& program, std::vector<std::string> arguments) const {
    const auto* command = arguments.empty() ? nullptr : find_subcommand(program, arguments[0]);
    if (command == nullptr) return arguments;
    std::vector<std::string> rest{arguments.begin() + 1, arguments.end()};
    const auto* action = subcommands_of(*command).empty() ? command : take_action(*command, rest);
    arguments.resize(1);
    if (action != command) arguments.push_back(action->get_name());
    const auto title = arguments[0] + (action == command ? "" : " " + arguments[1]);
    const auto words = words_.find(action);
    refuse_foreign_options(*action, title, rest);
    bool has_options = true;
    for (auto each = rest.begin(); each != rest.end(); ++each) {
      if (has_options && *each == "--") {
        has_options = false;
        if (words == words_.end()) arguments.push_back(*each);
      } else if (has_options && is_option(*each)) {
        const auto* option = action->get_option(name_of_option(*each));
        arguments.push_back(*each);
        if (takes_next(*option, *each)) {
          ++each;
          if (each == rest.end() || is_option(*each))
            refuse(option->get_name(), "the value is missing");
          check_value(*option, arguments.emplace_back(*each));
        } else if (each->starts_with("--") && *each != name_of_option(*each)) {
          check_value(*option, each->substr(each->find('=') + 1));
        }
      } else {
        if (each->empty()) refuse(title, "an argument is empty");
        if (words != words_.end()) words->second->push_back(*each);
        arguments.push_back(words == words_.end() ? *each : "WORD");
      }
    }
    return arguments;
  }

 private:
  [[noreturn]] static void refuse(const std::string& subject, const std::string& problem) {
    throw CLI::ValidationError{subject, problem};
  }

  static std::vector<const CLI::App*> subcommands_of(const CLI::App& parent) {
    return parent.get_subcommands([](const CLI::App*) { return true; });
  }
  static const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name) {
    for (const auto* each : subcommands_of(parent))
      if (each->get_name() == name) return each;
    return nullptr;
  }

  static bool is_option(const std::string& word) {
    return word.size() > 1 && word[0] == '-' && !std::isdigit(static_cast<unsigned char>(word[1]));
  }
  static std::string name_of_option(const std::string& word) {
    return word.substr(0, word.starts_with("--") ? word.find('=') : 2);
  }
  /// Returns true if the value of `option`, which `word` names, is the next argument.
  static bool takes_next(const CLI::Option& option, const std::string& word) {
    return option.get_items_expected_max() > 0 && word == name_of_option(word);
  }

  static void refuse_foreign_options(const CLI::App& action, const std::string& title,
                                     const std::vector<std::string>& rest) {
    std::string names;
    for (auto each = rest.begin(); each != rest.end() && *each != "--"; ++each)
      if (is_option(*each) && action.get_option_no_throw(name_of_option(*each)) == nullptr)
        names += (names.empty() ? "" : ", ") + name_of_option(*each);
    if (!names.empty()) refuse(names, "`" + title + "` has no such option");
  }

  static void check_value(const CLI::Option& option, const std::string& value) {
    if (option.get_items_expected_max() == 0) refuse(option.get_name(), "takes no value");
    if (value.size() > 1 && value[0] == '0' && option.get_type_name().find("INT") < 2)
      refuse(option.get_name(), "write the number without leading zeros");  // CLI11 reads octal.
    const std::string separator{option.get_delimiter()};  // Zero unless the value is a list.
    if ((separator + value + separator).find(separator + separator) != std::string::npos)
      refuse(option.get_name(), "a value is empty");
  }

  /// Removes the name of the action from `rest`, where options may precede it. Returns `command` if
  /// the command line asks for the command's help.
  const CLI::App* take_action(const CLI::App& command, std::vector<std::string>& rest) const {
    const auto actions = subcommands_of(command);
    std::size_t at = 0;
    for (; at < rest.size() && is_option(rest[at]); ++at) {
      if (rest[at] == "--help" || rest[at] == "-h") {
        rest = {"--help"};
        return &command;
      }
      at += std::ranges::any_of(actions, [&word = rest[at]](const CLI::App* action) {
        const auto* option = action->get_option_no_throw(name_of_option(word));
        return option != nullptr && takes_next(*option, word);
      });
    }
    if (at >= rest.size() && defaults_.contains(&command)) return defaults_.at(&command);
    const auto* action = at < rest.size() ? find_subcommand(command, rest[at]) : nullptr;
    if (action == nullptr) {
      std::string names;
      for (const auto* each : actions) names += (names.empty() ? "" : ", ") + each->get_name();
      refuse(command.get_name(), "name one of the actions " + names);
    }
    rest.erase(rest.begin() + static_cast<std::ptrdiff_t>(at));
    return action;
  }

  std::map<const CLI::App*, const CLI::App*> defaults_;
  std::map<const CLI::App*, std::vector<std::string>*> words_;
};

}  // namespace understudy
