//! The snippet that puts a widget on a website, for `meridian deploy` and `meridian try`.

/// Queues a website's calls, and runs the loader once a tag has fetched it.
///
/// Websites allow this text by its hash, so `guide.test.js` keeps it equal to the copies in the
/// widget's guide and on the settings page.
const STUB: &str = "<script>window.meridianChat||function(d,q,p){try{p=trustedTypes.createPolicy('meridian-chat',p)}catch(e){}window.meridianChat=new Proxy({early:[],then:0},{get:function(o,k){return k in o?o[k]:function(){var a=arguments;return new Promise(function(r){o.early.push([k,a,r])})}}});d.addEventListener('load',function(e){var l=e.target,s;if(l.matches(q)){s=d.createElement('script');s.src=p.createScriptURL(l.href);s.nonce=l.nonce;Object.assign(s.dataset,l.dataset);d.head.appendChild(s).remove()}},true);d.querySelectorAll(q).forEach(function(l){l.replaceWith(l.cloneNode())})}(document,'link[rel=preload][as=script][data-widget]',{createScriptURL:String})</script>";

/// Returns the stub and one tag for each node, so that the chat loads while a region is down.
pub fn format_snippet(nodes: &[String], widget: &str) -> String {
    let tags = nodes.iter().map(|node| {
        format!(
            r#"<link rel="preload" as="script" href="{node}/widget.js" data-widget="{widget}">"#
        )
    });
    format!("{STUB}\n{}", tags.collect::<Vec<_>>().join("\n"))
}
