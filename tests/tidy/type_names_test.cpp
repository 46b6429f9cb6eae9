// Checks the one-definition rule for types. Two types with the same qualified name compile in
// separate files, but a program that links both can run the functions of one type on objects of the
// other type.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <map>
#include <regex>

namespace understudy::tidy {
namespace {

/// Returns the qualified names of the types that `text` defines at namespace scope, such as
/// "understudy::frame". Relies on the closing comments that clang-format adds to namespaces.
std::vector<std::string> types_in(std::string_view text) {
  static const std::regex opens{R"(^namespace ([\w:]*) ?\{.*)"};
  static const std::regex type{
      R"(^(?:template <.*> )?(?:struct|class|enum class|union) (\w+)(?: final)?(?: :[^:][^;]*|(?: :[^:].*)? \{.*)?$)"};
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
      if (each.empty()) return;  // Types in an unnamed namespace are local to the file.
      name += each + "::";
    }
    found.push_back(name + match[1].str());
  });
  return found;
}

TEST(Types, AreListedWithTheirNamespaces) {
  EXPECT_EQ(types_in("namespace understudy {\n"
                     "struct a {\n"
                     "};\n"
                     "class declared;\n"
                     "enum class opaque : char;\n"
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

TEST(Types, HaveUniqueQualifiedNames) {
  std::map<std::string, std::string> defined;
  for (const auto& file : source_tree()) {
    if (!file.cpp() || file.in("tests/")) continue;
    for (const auto& name : types_in(file.text)) {
      const auto [first, is_new] = defined.emplace(name, file.path);
      // One file may define a type in both branches of an #if.
      EXPECT_TRUE(is_new || first->second == file.path)
          << name << " is defined in " << first->second << " and in " << file.path
          << ": give one of them another name or a namespace";
    }
  }
  EXPECT_GT(defined.size(), 300u);
}

}  // namespace
}  // namespace understudy::tidy
