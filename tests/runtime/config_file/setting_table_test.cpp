// Compares the rows of the settings with the reference, and with the errors that name keys.
#include "runtime/config_file/setting_table.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>

namespace understudy {
namespace {

using testing::HasSubstr;

const std::filesystem::path source_folder = SOURCE_FOLDER;

std::vector<std::string> lines_in(const std::filesystem::path& file) {
  std::vector<std::string> lines;
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

std::vector<std::string> matches_in(const std::string& text, const std::regex& pattern) {
  std::vector<std::string> found;
  for (std::sregex_iterator each{text.begin(), text.end(), pattern}, end; each != end; ++each)
    found.push_back((*each)[1]);
  return found;
}

/// Returns the rest of each row of configuration.md, by a key such as "service.replicas".
std::map<std::string, std::string> documented_keys() {
  const std::regex heading{R"(^## `\[+(\w+))"}, quoted{"`([a-z_.]+)`"};
  std::map<std::string, std::string> rows;
  std::string table;
  for (const auto& line : lines_in(source_folder / "docs/reference/configuration.md")) {
    for (const auto& each : matches_in(line, heading)) table = each;
    if (!line.starts_with("| `")) continue;
    const auto end = line.find(" |", 1);
    for (const auto& key : matches_in(line.substr(0, end), quoted))
      rows[key.find('.') == key.npos ? table + "." + key : key] = line.substr(end);
  }
  return rows;
}

/// Returns the page that describes the keys of an active-passive group, or else an empty string.
std::string page_of_group_key(const listed_setting& key) {
  if (key.table == "singleton") return "actors.md";
  const bool is_of_addresses =
      key.table == "service" && std::ranges::count(key_names(service_keys()), key.row->name) == 0;
  return is_of_addresses ? "guard.md" : "";
}

TEST(SettingTable, HasTheKeysOfTheReferenceWithTheirDefaultsAndChoices) {
  auto documented = documented_keys();
  for (const auto& each : all_settings()) {
    const auto key = each.table + "." + each.row->name;
    if (const auto page = page_of_group_key(each); !page.empty()) {
      EXPECT_THAT(lines_in(source_folder / "docs/reference" / page),
                  testing::Contains(HasSubstr(each.row->name)))
          << page;
      continue;
    }
    const auto row = documented.extract(key);
    ASSERT_TRUE(row) << "configuration.md lacks " << key;
    EXPECT_THAT(row.mapped(), HasSubstr(each.row->default_value)) << key;
    for (const auto& word : each.row->choices) EXPECT_THAT(row.mapped(), HasSubstr(word)) << key;
  }

  // The remaining keys are the ports that programs add.
  EXPECT_THAT(documented, testing::ElementsAre(testing::Key("node.dns"), testing::Key("node.http"),
                                               testing::Key("node.redis")));
}

/// Returns the texts in the product's sources that may name a key.
std::vector<std::string> texts_with_keys() {
  const std::regex literal{R"lit("((?:[^"\\]|\\.)*)")lit"};
  std::vector<std::string> texts;
  for (const auto* folder : {"actors", "runtime", "apps/cli"})
    for (const auto& file : std::filesystem::recursive_directory_iterator{source_folder / folder}) {
      if (file.path().extension() != ".cpp") continue;
      for (const auto& line : lines_in(file)) {
        if (line.find('"') == line.npos || line.starts_with('#')) continue;
        for (auto& each : matches_in(line, literal))
          if (each.find(' ') != each.npos && each.find_first_of("._") != each.npos)
            texts.push_back(std::move(each));
      }
    }
  return texts;
}

TEST(SettingTable, HasEachKeyThatAnErrorNames) {
  const std::regex dotted{R"(\b((?:cluster|timing|link|log|moves|tracing)\.[a-z_]+))"};
  const std::regex with_unit{R"(\b([a-z_]+_(?:ms|seconds|ppm|second))\b)"};
  // These are parameters of the HTTP API, of a health check, and of a handler.
  std::set<std::string> known{"stuck_seconds", "valid_seconds", "interval_ms", "now_ms"};
  for (const auto& each : all_settings()) known.insert(each.row->name);

  const auto texts = texts_with_keys();
  ASSERT_THAT(texts, testing::Contains(HasSubstr("cluster.profile")));
  for (const auto& text : texts) {
    for (const auto& key : matches_in(text, dotted)) EXPECT_TRUE(find_setting(key)) << text;
    for (const auto& key : matches_in(text, with_unit)) EXPECT_TRUE(known.contains(key)) << text;
  }
}

}  // namespace
}  // namespace understudy
