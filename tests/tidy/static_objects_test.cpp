// Checks that the library has no static objects with destructors. exit() would destroy them while
// the threads of a node, of a client or of an effect still use them.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <regex>

namespace understudy::tidy {
namespace {

/// Returns true if `line` defines a static or global variable whose type may have a destructor.
bool defines_destructible_static(std::string_view line) {
  const auto indent = line.find_first_not_of(' ');
  if (indent == line.npos || (indent > 0 && !line.substr(indent).starts_with("static ")))
    return false;
  // A reference or a pointer does not match, because `&` or `*` precedes its name.
  static const std::regex variable{R"(^( *\w[\w:<>,* ]*[\w>] \w+(\[\w*\])?(;| =|\{))"
                                   R"(| +static const [\w:<>, ]+ \w+\())"};
  static const std::regex harmless{
      R"(^(namespace|using|struct|class|enum|template|concept|extern)\b|\b(constexpr|thread_local)\b)"
      R"(|^ *(static |inline |const |constinit )*(bool|unsigned|bug|actor_key|\w+\* const)"
      R"(|caf::type_id_t|std::(array<struct|atomic|mutex|size_t|string_view|chrono::time_point))\b)"};
  const std::string code{line};
  return std::regex_search(code, variable) && !std::regex_search(code, harmless);
}

TEST(StaticObjects, AreRecognized) {
  for (const auto* line : {"  static const std::vector<std::byte> zeros(   );",
                           "  static const auto response = http_error(500);",
                           "  static std::map<const disk*, int> owned;", "const rejection late{",
                           "inline const std::string file =", "  static struct holder instance;"})
    EXPECT_TRUE(defines_destructible_static(line)) << line;
  for (const auto* line : {"  static const auto& none = *new std::string;", "  std::string local;",
                           "  static std::mutex mutex;", "  static std::string name_of(int);",
                           "constexpr duration pause{1};", "class node;", "std::string f() {"})
    EXPECT_FALSE(defines_destructible_static(line)) << line;
}

TEST(StaticObjects, HaveNoDestructors) {
  for (const auto& file : source_tree())
    if (file.cpp() && !file.in("tests/") && (!file.in("apps/") || file.in("apps/cli/")))
      each_line(file.code, [&](std::string_view line, std::size_t number) {
        EXPECT_FALSE(defines_destructible_static(line))
            << place(file, number) << ": make it constexpr, or write `auto& name = *new type`";
      });
}

}  // namespace
}  // namespace understudy::tidy
