#include "tests/tidy/source_tree.hpp"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>

namespace understudy::tidy {

namespace {

namespace fs = std::filesystem;

bool is_source(const fs::path& path) {
  static const std::vector<std::string> kinds{".hpp", ".cpp", ".capnp", ".cmake"};
  return path.filename() == "CMakeLists.txt" ||
         std::ranges::find(kinds, path.extension().string()) != kinds.end();
}

std::string read_text(const fs::path& path) {
  std::ifstream in{path, std::ios::binary};
  return {std::istreambuf_iterator<char>{in}, std::istreambuf_iterator<char>{}};
}

fs::path source_root() {
  const char* root = std::getenv("UNDERSTUDY_SOURCE_DIR");
  return root == nullptr ? "." : root;
}

/// Returns the path of the public header `name`, such as "understudy/app.hpp", from the root.
std::string public_header_path(std::string_view name) {
  const auto of_actors = "actors/include/" + std::string{name};
  return fs::exists(source_root() / of_actors) ? of_actors : "runtime/include/" + std::string{name};
}

std::vector<std::string> project_includes(std::string_view text) {
  constexpr std::string_view directive = "#include ";
  std::vector<std::string> found;
  each_line(text, [&](std::string_view line, std::size_t) {
    if (!line.starts_with(directive)) return;
    line.remove_prefix(directive.size());
    const auto name = line.substr(1, line.find_first_of("\">", 1) - 1);
    if (name.starts_with("understudy/"))
      found.push_back(public_header_path(name));
    else if (line.starts_with('"') || name.starts_with("actors/") || name.starts_with("runtime/") ||
             name.starts_with("messages/") || name.starts_with("apps/"))
      found.emplace_back(name);
  });
  return found;
}

/// A separate project, which includes its own headers without a folder.
constexpr std::string_view users_project = "apps/samples/starter/";

std::vector<source_file> load(const fs::path& root) {
  std::vector<source_file> files;
  for (const auto* folder : {"messages", "runtime", "actors", "apps", "tests", "cmake"}) {
    if (!fs::is_directory(root / folder)) continue;
    const auto follow = fs::directory_options::follow_directory_symlink;
    for (const auto& entry : fs::recursive_directory_iterator{root / folder, follow}) {
      if (!entry.is_regular_file() || !is_source(entry.path())) continue;
      auto path = entry.path().lexically_relative(root).generic_string();
      auto text = read_text(entry.path());
      auto code = blank_comments_and_literals(text);
      auto includes = project_includes(text);
      if (path.starts_with(users_project) || path.starts_with("tests/system/package/"))
        for (auto& include : includes)
          if (include.find('/') == std::string::npos) include.insert(0, users_project);
      files.push_back({std::move(path), std::move(text), std::move(code), std::move(includes)});
    }
  }
  std::ranges::sort(files, {}, &source_file::path);
  return files;
}

}  // namespace

const std::vector<source_file>& source_tree() {
  static const auto files = load(source_root());
  return files;
}

const std::vector<folder_row>& folder_table() {
  static const auto rows = [] {
    std::vector<folder_row> found;
    each_line(read_text(source_root() / "cmake/folders.txt"), [&](auto line, std::size_t) {
      if (line.empty() || line.starts_with('#')) return;
      found.push_back({std::string{line.substr(0, line.find(' '))} + "/",
                       std::string{line.substr(line.rfind(' ') + 1)}});
    });
    return found;
  }();
  return rows;
}

bool is_public_header(std::string_view path) {
  return path.find("/include/understudy/") != std::string_view::npos;
}

bool is_live(std::string_view path) {
  return std::ranges::any_of(live_folders, [&](auto folder) { return path.starts_with(folder); });
}

bool source_file::is_public_header() const {
  return tidy::is_public_header(path);
}

std::string_view folder_of(std::string_view path, int depth) {
  std::size_t end = 0;
  for (int i = 0; i < depth; ++i) {
    const auto next = path.find('/', end + (i > 0 ? 1 : 0));
    if (next == std::string_view::npos) break;
    end = next;
  }
  return path.substr(0, end);
}

void each_line(std::string_view text,
               const std::function<void(std::string_view, std::size_t)>& each) {
  std::size_t number = 0;
  while (!text.empty()) {
    const auto end = std::min(text.find('\n'), text.size());
    each(text.substr(0, end), ++number);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
}

std::string place(const source_file& file, std::size_t line) {
  return file.path + ":" + std::to_string(line);
}

}  // namespace understudy::tidy
