// Checks whitespace, top comments and the names of folders.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>

namespace understudy::tidy {
namespace {

TEST(SourceTree, WasFound) {
  const auto has = [](std::string_view folder) {
    return std::ranges::any_of(source_tree(), [&](const auto& file) { return file.in(folder); });
  };
  EXPECT_TRUE(has("messages/") && has("runtime/") && has("actors/") && has("tests/tidy/"));
}

TEST(Folders, OfTheRuntimeEachHaveTheirOwnName) {
  std::map<std::string, std::filesystem::path> by_name;
  for (const auto& file : source_tree()) {
    if (!file.in("runtime/")) continue;
    const auto folder = std::filesystem::path{file.path}.parent_path();
    const auto first = by_name.try_emplace(folder.filename().string(), folder).first;
    ASSERT_EQ(first->second, folder);
  }
}

TEST(Files, HaveNoTrailingSpaceOrTabsAndEndInOneNewline) {
  for (const auto& file : source_tree()) {
    each_line(file.text, [&](std::string_view line, std::size_t number) {
      EXPECT_FALSE(line.ends_with(' ') || line.ends_with('\r')) << place(file, number);
      EXPECT_EQ(line.find('\t'), std::string_view::npos) << place(file, number);
    });
    EXPECT_TRUE(file.text.ends_with('\n')) << file.path;
    EXPECT_FALSE(file.text.ends_with("\n\n")) << file.path;
  }
}

TEST(Headers, BeginWithPragmaOnceAndATopComment) {
  for (const auto& file : source_tree())
    EXPECT_TRUE(!file.header() || file.text.starts_with("#pragma once\n///")) << file.path;
}

TEST(Headers, HaveNoGlobalUsingDirective) {
  for (const auto& file : source_tree()) {
    if (!file.header()) continue;
    each_line(file.code, [&](std::string_view line, std::size_t number) {
      EXPECT_FALSE(line.starts_with("using namespace")) << place(file, number);
    });
  }
}

TEST(Schemas, HaveATopComment) {
  for (const auto& file : source_tree()) {
    if (!file.in("messages/") || !file.path.ends_with(".capnp")) continue;
    const auto second = file.text.substr(file.text.find('\n') + 1);
    EXPECT_TRUE(file.text.starts_with("#") || second.starts_with("#")) << file.path;
  }
}

}  // namespace
}  // namespace understudy::tidy
