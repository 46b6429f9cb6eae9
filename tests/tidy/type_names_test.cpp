// One name is one type. Two types of one name in one namespace compile, each in its own file, and a
// program that links both runs the functions of one on the memory of the other.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <map>
#include <regex>

namespace understudy::tidy {
namespace {

/// The types that a file defines at the level of its namespaces, with these: "understudy::frame".
/// Goes by the comments that clang-format puts behind namespaces.
std::vector<std::string> types_in(std::string_view text) {
  static const std::regex opens{R"(^namespace ([\w:]*) ?\{.*)"};
  static const std::regex type{
      R"(^(?:template <.*> )?(?:struct|class|enum class|union) (\w+)(?: final)?(?: :[^:].*| \{.*)?$)"};
  std::vector<std::string> found;
  std::vector<std::string> within;
  each_line(text, [&](std::string_view line, std::size_t) {
    const std::string code{line};
    std::smatch match;
    if (std::regex_match(code, match, opens)) return within.push_back(match[1]);
    if (line.starts_with("}  // namespace") && !within.empty()) return within.pop_back();
    if (!std::regex_match(code, match, type)) return;
    std::string name;
    for (const auto& each : within) {
      if (each.empty()) return;  // unnamed: this file's own
      name += each + "::";
    }
    found.push_back(name + match[1].str());
  });
  return found;
}

TEST(Types, OfOneNameAreFoundInTheirNamespaces) {
  EXPECT_EQ(types_in("namespace understudy {\n"
                     "struct a {\n"
                     "};\n"
                     "class declared;\n"
                     "class metrics::inner {\n"
                     "};\n"
                     "namespace {\n"
                     "struct own {\n"
                     "};\n"
                     "}  // namespace\n"
                     "namespace deep {\n"
                     "template <class T> class b final : public c {\n"
                     "};\n"
                     "}  // namespace deep\n"
                     "}  // namespace understudy\n"
                     "enum class d { one };\n"),
            (std::vector<std::string>{"understudy::a", "understudy::deep::b", "d"}));
}

TEST(Types, HaveNamesOfTheirOwn) {
  std::map<std::string, std::string> defined;
  for (const auto& file : source_tree()) {
    if (!file.cpp() || file.in("tests/")) continue;
    for (const auto& name : types_in(file.text)) {
      const auto [first, is_new] = defined.emplace(name, file.path);
      EXPECT_TRUE(is_new) << name << " is defined in " << first->second << " and in " << file.path
                          << ": give one of them another name or a namespace";
    }
  }
  EXPECT_GT(defined.size(), 300u);
}

}  // namespace
}  // namespace understudy::tidy
