// Bounds the size of classes. Files have no size limit: a class that outgrows its source file must
// be split by responsibility, not spread over several files.
#include "tests/tidy/source_tree.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <regex>
#include <set>

namespace understudy::tidy {
namespace {

/// About 15 public methods are the goal. Overloads count once, and overrides do not count.
constexpr std::size_t public_methods_max = 25;
/// Counts the class definition without comments, plus the member functions outside the class.
constexpr std::size_t class_lines_max = 600;

/// Classes that had more public methods when the bound was introduced. The classes may shrink, but
/// may not grow.
const std::map<std::string, std::size_t> oversized_classes{
    {"actors/leader_follower/role_base", 28},
    {"runtime/simulation/node", 32},
    {"runtime/simulation/ports/disk_image", 31},
    {"runtime/simulation/world", 31},
};

struct class_size {
  std::set<std::string> public_methods;
  std::set<std::string> source_files;  ///< The .cpp files that define member functions.
  std::size_t lines = 0;
};

/// Classes by folder and name, such as "actors/router/router".
using class_sizes = std::map<std::string, class_size>;

/// Tells understudy::http::client from understudy::client.
std::string public_class_key(const source_file& file, const std::string& name) {
  const bool is_http = file.text.find("\nnamespace http {") != std::string::npos ||
                       file.text.find("\nnamespace understudy::http {") != std::string::npos;
  return is_http ? "http::" + name : name;
}

std::string class_key(const source_file& file, const std::string& name) {
  // A class of a public header is implemented in a different folder.
  if (file.is_public_header()) return public_class_key(file, name);
  return file.path.substr(0, file.path.rfind('/') + 1) + name;
}

/// Measures the classes at namespace scope. Relies on the indentation of clang-format.
void add_class_definitions(const source_file& file, class_sizes& classes) {
  static const std::regex class_head{R"(^(class|struct) (\w+)(?: final)?(?: :[^:].*| \{ *)?$)"};
  static const std::regex method{R"(^  \S[^(=]*[ &*](\w+)\(.*)"};
  class_size* current = nullptr;
  bool is_public = false;
  each_line(file.code, [&](std::string_view view, std::size_t) {
    const std::string line{view};
    std::smatch match;
    if (std::regex_match(line, match, class_head) && !line.ends_with("};")) {
      current = &classes[class_key(file, match[2])];
      is_public = match[1] == "struct";
    }
    if (current == nullptr || line.find_first_not_of(' ') == line.npos) return;
    ++current->lines;
    if (line.starts_with(" public:")) is_public = true;
    if (line.starts_with(" private:") || line.starts_with(" protected:")) is_public = false;
    if (is_public && line.find(" override") == line.npos && !line.starts_with("  explicit ") &&
        line.find("std::function<") == line.npos && std::regex_match(line, match, method))
      current->public_methods.insert(match[1]);
    if (line.starts_with("};")) current = nullptr;
  });
}

void add_member_functions(const source_file& file, class_sizes& classes) {
  static const std::regex member{R"((\w+)::~?\w+\()"};
  for (const auto& function : functions_of(file.code)) {
    const auto signature = function.head.substr(0, function.head.find('(') + 1);
    std::smatch match;
    if (!std::regex_search(signature, match, member)) continue;
    auto owner = classes.find(class_key(file, match[1]));
    if (owner == classes.end()) owner = classes.find(public_class_key(file, match[1]));
    if (owner == classes.end()) continue;
    owner->second.lines += function.lines;
    if (!file.header()) owner->second.source_files.insert(file.path);
  }
}

class_sizes measure_classes(const std::vector<source_file>& files) {
  const auto is_product = [](const source_file& file) { return file.cpp() && !file.in("tests/"); };
  class_sizes classes;
  for (const auto& file : files)
    if (is_product(file)) add_class_definitions(file, classes);
  for (const auto& file : files)
    if (is_product(file)) add_member_functions(file, classes);
  return classes;
}

TEST(ClassScan, FindsPublicMethodsAndSourceFiles) {
  const auto file = [](const char* path, const char* code) {
    return source_file{path, code, code, {}};
  };
  const auto classes = measure_classes({
      file("a/log.hpp",
           "class log {\n public:\n  explicit log(int size);\n  void add(int);\n"
           "  void add(char);\n  int size() const;\n\n private:\n  void grow();\n};\n"),
      file("a/log.cpp", "void log::add(int) {\n}\n"),
      file("a/log_growth.cpp", "void log::grow() {\n}\n"),
  });
  const auto& log = classes.at("a/log");
  EXPECT_THAT(log.public_methods, testing::ElementsAre("add", "size"));
  EXPECT_THAT(log.source_files, testing::ElementsAre("a/log.cpp", "a/log_growth.cpp"));
  EXPECT_EQ(log.lines, 13u);
}

TEST(Classes, StayWithinTheirBounds) {
  const auto classes = measure_classes(source_tree());
  ASSERT_GT(classes.size(), 300u);
  for (const auto& [name, size] : classes) {
    EXPECT_LE(size.source_files.size(), 1u)
        << name << " is spread over " << testing::PrintToString(size.source_files);
    const auto methods_max =
        oversized_classes.contains(name) ? oversized_classes.at(name) : public_methods_max;
    EXPECT_LE(size.public_methods.size(), methods_max) << name << ": split the class";
    EXPECT_LE(size.lines, class_lines_max) << name << ": split the class";
  }
}

}  // namespace
}  // namespace understudy::tidy
