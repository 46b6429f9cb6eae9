#pragma once
/// Helpers that split strings at a separator or at whitespace.

#include <sstream>
#include <string>
#include <vector>

namespace understudy::test::vectors {

inline std::vector<std::string> split_at(const std::string& text, const std::string& by) {
  std::vector<std::string> parts;
  for (std::size_t at = 0; at <= text.size();) {
    const auto end = std::min(text.find(by, at), text.size());
    parts.push_back(text.substr(at, end - at));
    at = end + by.size();
  }
  return parts;
}

inline std::vector<std::string> words_of(const std::string& text) {
  std::istringstream in{text};
  std::vector<std::string> words;
  for (std::string word; in >> word;) words.push_back(word);
  return words;
}

}  // namespace understudy::test::vectors
