foreach(folder cli auction balance counter guard kv lab tags)
  add_subdirectory(${folder})
endforeach()
