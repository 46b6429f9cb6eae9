// Keeps names, comments and documentation in the standard terms of docs/reference/glossary.md.
#include "tests/tidy/source_tree.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <map>
#include <set>
#include <sstream>

namespace understudy::tidy {
namespace {

/// Maps each retired word to the standard term that replaces the word.
const std::map<std::string, std::string_view> retired_words{
    {"anew", "again"},
    {"beat", "heartbeat"},
    {"claimant", "candidate"},
    {"edge", "frontend"},
    {"go_on", "resume"},
    {"look_after", "tick"},
    {"newcomer", "bootstrap role"},
    {"patience", "timeout"},
    {"portion", "chunk"},
    {"pulse", "busy heartbeat"},
    {"rouse", "unquiesce"},
    {"seat", "replica"},
    {"speculation", "uncommitted state"},
    {"stranger", "foreign node"},
    {"tenure", "lease"},
    {"upkeep", "periodic task"},
};

/// Words that often stand where a noun should be repeated.
const std::set<std::string> vague_words{"it",       "its",     "those",     "they",     "them",
                                        "these",    "what",    "who",       "whoever",  "nobody",
                                        "somebody", "others",  "something", "that_one", "this_one",
                                        "one_that", "so_many", "so_much",   "so_long"};

/// CAF, RocksDB and KJ have 0.7 to 1.6 vague words per 100 words of comment.
constexpr double vague_percent_max = 2.5;
/// A folder with fewer words of prose is too small for a meaningful rate.
constexpr std::size_t folder_words_min = 200;

/// Splits prose and identifiers, in snake_case or CamelCase, into lowercase words.
std::vector<std::string> words_of(std::string_view text) {
  std::vector<std::string> words;
  unsigned char previous = ' ';
  for (const char byte : text) {
    const auto letter = static_cast<unsigned char>(byte);
    if (std::isalpha(letter)) {
      if (!std::isalpha(previous) || (std::islower(previous) && std::isupper(letter)))
        words.emplace_back();
      words.back() += static_cast<char>(std::tolower(letter));
    }
    previous = letter;
  }
  return words;
}

std::vector<std::string> retired_words_in(std::string_view text) {
  std::vector<std::string> found;
  const auto words = words_of(text);
  for (std::size_t i = 0; i < words.size(); ++i) {
    const auto next = i + 1 < words.size() ? words[i + 1] : "";
    if (words[i] == "edge" && (next.starts_with("case") || next.starts_with("trigger"))) continue;
    const auto singular = words[i].substr(0, words[i].size() - (words[i].ends_with('s') ? 1 : 0));
    if (retired_words.contains(words[i]))
      found.push_back(words[i]);
    else if (retired_words.contains(singular))
      found.push_back(singular);
    // "go on" is ordinary English in prose. Only the identifier is retired.
    const auto pair = words[i] + "_" + next;
    if (retired_words.contains(pair) && text.find(pair) != text.npos) found.push_back(pair);
  }
  return found;
}

/// Returns the comments of a source file, or the text of a page without its code blocks.
std::string prose_of(const source_file& file) {
  std::string prose;
  bool in_code_block = false;
  const std::string_view marker = file.cpp() ? "//" : "# ";
  each_line(file.text, [&](std::string_view line, std::size_t) {
    if (file.page()) {
      in_code_block ^= line.starts_with("```");
      if (in_code_block) return;
    } else {
      const auto comment = line.find(marker);
      if (comment == line.npos || line.find("// namespace") != line.npos) return;
      line.remove_prefix(std::min(line.find(' ', comment), line.size()));
    }
    prose.append(line).push_back('\n');
  });
  return prose;
}

struct word_counts {
  std::size_t total = 0;
  std::size_t vague = 0;

  void add(const std::string& prose) {
    std::istringstream stream{prose};
    for (std::string word; stream >> word;) ++total;
    std::string previous;
    for (const auto& word : words_of(prose)) {
      if (vague_words.contains(word) || vague_words.contains(previous + "_" + word)) ++vague;
      previous = word;
    }
  }
  double vague_percent() const {
    return 100.0 * static_cast<double>(vague) / static_cast<double>(total);
  }
};

/// Returns true for the files that have to name the retired words.
bool lists_retired_words(const source_file& file) {
  return file.path == "tests/tidy/prose_test.cpp";
}

TEST(RetiredWords, AreFoundInProseAndInIdentifiers) {
  EXPECT_THAT(retired_words_in("the seats of leaderBeat call go_on()"),
              testing::ElementsAre("seat", "beat", "go_on"));
  EXPECT_THAT(retired_words_in("heartbeats go on in an edge case of a ledger"), testing::IsEmpty());
}

TEST(RetiredWords, DoNotOccur) {
  for (const auto* files : {&source_tree(), &documentation_pages()})
    for (const auto& file : *files) {
      if (lists_retired_words(file)) continue;
      EXPECT_THAT(retired_words_in(file.path), testing::IsEmpty()) << file.path;
      each_line(file.text, [&](std::string_view line, std::size_t number) {
        for (const auto& word : retired_words_in(line))
          ADD_FAILURE() << place(file, number) << ": write \"" << retired_words.at(word)
                        << "\" instead of \"" << word << "\" (docs/reference/glossary.md)";
      });
    }
}

TEST(VaguePronouns, AreCountedInCommentsOnly) {
  word_counts counts;
  counts.add(prose_of({"x.cpp", "auto it = find();  // It lacks what that one has.\n", "", {}}));
  EXPECT_EQ(counts.total, 6u);
  EXPECT_EQ(counts.vague, 3u);
}

TEST(VaguePronouns, AreRareInEveryFolder) {
  std::map<std::string, word_counts> folders;
  for (const auto& file : source_tree())
    if (file.cpp() || file.path.ends_with(".capnp"))
      folders[std::string{folder_of(file.path, file.in("tests/") ? 1 : 2)}].add(prose_of(file));
  for (const auto& page : documentation_pages()) folders["docs"].add(prose_of(page));
  ASSERT_GT(folders["docs"].total, folder_words_min);

  for (const auto& [folder, counts] : folders) {
    if (counts.total < folder_words_min) continue;
    EXPECT_LE(counts.vague_percent(), vague_percent_max)
        << folder << ": repeat the noun instead of a pronoun (CONTRIBUTING.md)";
  }
}

}  // namespace
}  // namespace understudy::tidy
