#include "runtime/core/config/toml_file.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace understudy {

namespace {

result<std::shared_ptr<const toml::table>> parse_root(const result<std::string>& text,
                                                      const std::string& file) try {
  if (!text) return text.error();
  return std::make_shared<const toml::table>(toml::parse(*text, file));
} catch (const toml::parse_error& e) {
  return failure{errc::invalid_config, file + ":" + std::to_string(e.source().begin.line) +
                                           ": not valid TOML: " + std::string{e.description()}};
}

}  // namespace

result<std::string> load_text(const std::string& file) {
  const auto unreadable = [&file](const char* reason) {
    return failure{errc::invalid_config, file + ": cannot be read: " + reason};
  };
  // Opening a directory succeeds, so test for that case first.
  std::error_code ignored;
  if (std::filesystem::is_directory(file, ignored)) return unreadable("it is a directory");
  std::ifstream in{file, std::ios::binary};
  if (!in) return unreadable(std::strerror(errno));

  // Inserting an empty stream would set the error flag, but an empty file is no error.
  std::ostringstream text;
  if (in.peek() != std::ifstream::traits_type::eof()) text << in.rdbuf();
  if (in.bad() || !text) return unreadable("the disk reports an error");
  return text.str();
}

toml_document::toml_document(const std::string& file)
    : file_(file), root_(parse_root(load_text(file), file)) {}

toml_document::toml_document(std::string_view text, const std::string& file)
    : file_(file), root_(parse_root(std::string{text}, file)) {}

}  // namespace understudy
